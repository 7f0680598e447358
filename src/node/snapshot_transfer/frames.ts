// The payloads of a snapshot transfer: the sender's offer and chunks, and the receiver's progress.

import { Buffer } from "node:buffer";
import { crc32 } from "node:zlib";
import * as v from "valibot";
import { SNAPSHOT_CHUNK_BYTES } from "../../constants.ts";
import type { SnapshotInfo } from "../../storage/snapshots/snapshot.ts";
import { CountSchema, parseJson } from "../../transport/json.ts";

const OfferSchema = v.strictObject({
  index: CountSchema,
  term: CountSchema,
  configuration: v.pipe(v.string(), v.regex(/^([0-9a-f]{2})*$/)),
  bytes: CountSchema,
  sha256: v.pipe(v.string(), v.regex(/^[0-9a-f]{64}$/)),
});

/** The receiver's progress: its answer to an offer and to each chunk. */
const StateSchema = v.strictObject({
  /** Where the next chunk starts. */
  offset: CountSchema,
  /** Whether the whole snapshot is received, verified and durable. */
  isDone: v.boolean(),
  /** Why the receiver accepts no more now; "" if it does. */
  error: v.pipe(v.string(), v.maxLength(500)),
});
export type TransferState = v.InferOutput<typeof StateSchema>;

export interface Chunk {
  readonly offset: number;
  readonly data: Buffer;
}

const CHUNK_HEADER_BYTES = 12;
const CHECKSUM_AT = 8;

/** The offered snapshot; undefined if the payload is invalid. */
export function parseOffer(payload: Buffer): SnapshotInfo | undefined {
  return parseJson(OfferSchema, payload);
}

export function parseState(payload: Buffer): TransferState | undefined {
  return parseJson(StateSchema, payload);
}

/** Encodes `offset f64, CRC-32 u32`, then `length` bytes, which `fill` writes. */
export function encodeChunk(
  offset: number,
  length: number,
  fill: (data: Buffer) => void,
): Buffer {
  const buffer = Buffer.allocUnsafe(CHUNK_HEADER_BYTES + length);
  const data = buffer.subarray(CHUNK_HEADER_BYTES);
  fill(data);
  buffer.writeDoubleBE(offset, 0);
  buffer.writeUInt32BE(crc32(data), CHECKSUM_AT);
  return buffer;
}

/** Returns undefined if the payload is not a valid chunk, or its checksum does not match. */
export function parseChunk(payload: Buffer): Chunk | undefined {
  const bytes = payload.length - CHUNK_HEADER_BYTES;
  if (bytes <= 0 || bytes > SNAPSHOT_CHUNK_BYTES) return undefined;
  const data = payload.subarray(CHUNK_HEADER_BYTES);
  if (crc32(data) !== payload.readUInt32BE(CHECKSUM_AT)) return undefined;
  return { offset: payload.readDoubleBE(0), data };
}
