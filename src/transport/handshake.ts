// The messages and proofs of the handshake between two nodes. peer_connection.ts runs the exchange:
//
// 1. hello: the dialer sends its identity and a nonce.
// 2. challenge: the acceptor sends a nonce.
// 3. proof: the dialer sends an HMAC of both, keyed with the cluster secret.
// 4. welcome: the acceptor sends its identity and its own HMAC.
//
// The secret is never sent, and the nonces prevent the replay of a proof.

import { Buffer } from "node:buffer";
import { createHmac, timingSafeEqual } from "node:crypto";
import * as v from "valibot";
import type { Clock, Timer } from "../base/clock.ts";
import { type Entropy, randomHex } from "../base/entropy.ts";
import { AddressSchema, CountSchema, encodeJson, Hex32Schema } from "./json.ts";

/** A node refuses peers with another protocol version. */
export const PEER_PROTOCOL = 2;

/** What a connection is for: see README.md. */
export type Purpose = "messages" | "control" | "snapshot" | "request" | "shard";

/** The latest terms of a node's committed entries: the index, term and checksum of each start. */
export const HistorySchema = v.pipe(
  v.object({
    starts: v.pipe(
      v.array(
        v.union([
          v.strictTuple([CountSchema, CountSchema]),
          v.strictTuple([CountSchema, CountSchema, CountSchema]),
        ]),
      ),
      v.minLength(1),
      v.maxLength(64),
    ),
    lastIndex: CountSchema,
  }),
  v.transform((history): History => history),
);

interface History {
  readonly starts: readonly (readonly [index: number, term: number, checksum?: number])[];
  readonly lastIndex: number;
}

/** The identity that each side sends. */
const IDENTITY = {
  /** "" if the node is in no cluster yet. */
  clusterId: v.union([Hex32Schema, v.literal("")]),
  nodeId: CountSchema,
  /** The number of times that the node has started. */
  incarnation: CountSchema,
  /** The random ID of each recent start, latest first. */
  runs: v.pipe(v.array(CountSchema), v.maxLength(64), v.readonly()),
  /** The node's durable term. */
  term: CountSchema,
  lastIndex: CountSchema,
  /** Where other nodes reach this one, "host:port". */
  address: AddressSchema,
  /** Absent if the node is in no cluster yet, or repairs its log. */
  history: v.optional(HistorySchema),
  /** Whether the node has --hold-upgrade. */
  holdsUpgrade: v.optional(v.boolean()),
};
const IdentitySchema = v.object(IDENTITY);
/** The newest state machine version that a side supports: see `encodeIntroduction`. */
interface NewestVersion {
  readonly knows: number;
}
export type PeerIdentity = Readonly<v.InferOutput<typeof IdentitySchema>> & NewestVersion;

// Unknown fields from later releases are ignored.
const HelloSchema = v.object({
  ...IDENTITY,
  protocol: CountSchema,
  purpose: v.picklist(["messages", "control", "snapshot", "request", "shard"]),
  /** The node that the dialer wants to reach; 0: any node. */
  toNodeId: CountSchema,
  nonce: Hex32Schema,
});

const ChallengeSchema = v.strictObject({ nonce: Hex32Schema });
const HmacSchema = v.pipe(v.string(), v.regex(/^[0-9a-f]{64}$/));
const ProofSchema = v.strictObject({ proof: HmacSchema });
const WelcomeSchema = v.object({ ...IDENTITY, proof: HmacSchema });
const RefusalSchema = v.strictObject({ reason: v.pipe(v.string(), v.maxLength(500)) });

export type Hello = v.InferOutput<typeof HelloSchema> & NewestVersion;
export type Challenge = v.InferOutput<typeof ChallengeSchema>;
export type Welcome = v.InferOutput<typeof WelcomeSchema> & NewestVersion;

/** A peer breaks the rules of the handshake, or fails it. The message is for the log. */
export class HandshakeError extends Error {
  override name = "HandshakeError";
}

export const parseHello = (payload: Buffer): Hello => ({
  ...parse(HelloSchema, payload),
  knows: newestVersionIn(payload),
});
export const parseChallenge = (payload: Buffer) => parse(ChallengeSchema, payload);
export const parseProof = (payload: Buffer) => parse(ProofSchema, payload);
export const parseWelcome = (payload: Buffer): Welcome => ({
  ...parse(WelcomeSchema, payload),
  knows: newestVersionIn(payload),
});
export const parseRefusal = (payload: Buffer) => parse(RefusalSchema, payload);

/**
 * Encodes a hello or welcome: JSON, followed by one space for each state machine version after the
 * first that the sender supports. All releases read it there, so each can tell a peer's version.
 */
export function encodeIntroduction({ knows, ...fields }: Hello | Welcome): Buffer {
  return Buffer.concat([encodeJson(fields), Buffer.alloc(knows - 1, SPACE)]);
}

const SPACE = 0x20;

/** Decodes the newest supported state machine version from the spaces after the JSON. */
function newestVersionIn(payload: Buffer): number {
  let end = payload.length;
  while (end > 0 && payload[end - 1] === SPACE) end--;
  return 1 + payload.length - end;
}

/** Number of bytes in a nonce, which is sent in hex. */
export const NONCE_BYTES = 16;
/**
 * Each nonce begins with this mark. Without it, 0.9.0 would expect the shorter proof of the
 * releases up to 0.4.0.
 */
const NONCE_MARK = "ba15a005";

export function makeNonce(entropy: Entropy): string {
  return NONCE_MARK + randomHex(entropy, NONCE_BYTES).slice(NONCE_MARK.length);
}

/** Whether a challenge comes from a release up to 0.4.0, which would call any proof wrong. */
export function isUnmarked({ nonce }: Challenge): boolean {
  return !nonce.startsWith(NONCE_MARK);
}

/** The handshake up to the proofs, as one side has seen it. */
export interface Transcript {
  /** The payload of the hello. */
  readonly hello: Buffer;
  readonly challenge: Challenge;
  /** With TLS, the fingerprint of the acceptor's certificate. It rules out a man in the middle. */
  readonly fingerprint?: string;
}

/** The proof that the dialer knows the secret, and has sent the hello. */
export function dialerProof(secret: string, transcript: Transcript): string {
  return makeProof(secret, "dialer", transcript, "");
}

/** Encodes the acceptor's welcome, with proof that it knows the secret and sent this welcome. */
export function encodeWelcome(secret: string, transcript: Transcript, local: PeerIdentity): Buffer {
  const unproven = encodeIntroduction({ proof: "", ...local }).toString("latin1");
  const proof = makeProof(secret, "acceptor", transcript, unproven);
  return encodeIntroduction({ proof, ...local });
}

/** The identity in a welcome; undefined if its proof is wrong. Throws HandshakeError. */
export function provenIdentity(
  secret: string,
  transcript: Transcript,
  welcome: Buffer,
): PeerIdentity | undefined {
  const { proof, ...identity } = parseWelcome(welcome);
  const unproven = welcome.toString("latin1").replace(proof, "");
  const expected = makeProof(secret, "acceptor", transcript, unproven);
  return sameProof(proof, expected) ? identity : undefined;
}

/**
 * An HMAC-SHA256 in hex over the side's role, the transcript and the acceptor's `welcome`. The HMAC
 * covers the raw bytes, and therefore also fields that a later release adds.
 */
function makeProof(
  secret: string,
  role: "dialer" | "acceptor",
  transcript: Transcript,
  welcome: string,
): string {
  const { challenge, fingerprint = "" } = transcript;
  const claims = [transcript.hello.toString("latin1"), welcome];
  const fingerprints = fingerprint === "" ? [] : [fingerprint];
  const text = JSON.stringify(["balsa-peer", role, challenge.nonce, ...claims, ...fingerprints]);
  return createHmac("sha256", secret).update(text).digest("hex");
}

/** Compares two proofs in constant time. */
export function sameProof(a: string, b: string): boolean {
  return a.length === b.length && timingSafeEqual(Buffer.from(a), Buffer.from(b));
}

function parse<TSchema extends v.GenericSchema>(
  schema: TSchema,
  payload: Buffer,
): v.InferOutput<TSchema> {
  let value: unknown;
  try {
    value = JSON.parse(payload.toString("utf8"));
  } catch {
    throw new HandshakeError("it does not speak the peer protocol");
  }
  const result = v.safeParse(schema, value);
  if (!result.success) {
    throw new HandshakeError(`a malformed handshake: ${result.issues[0].message}`);
  }
  return result.output;
}

/** The time that a refused dialer has to prove another of its secrets. */
const NEXT_SECRET_MS = 2000;
/** The refusals of further dialers are reported immediately, which bounds the memory. */
const DIALERS_MAX = 64;

/** Delays the report of a wrong secret, because a dialer tries its secrets in turn. */
export class WrongSecrets {
  readonly #clock: Clock;
  readonly #timers = new Map<string, Timer>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Calls `report`, unless the dialer proves a secret soon. */
  onRefused(dialer: PeerIdentity, report: () => void): void {
    const key = keyOf(dialer);
    if (this.#timers.has(key)) return;
    if (this.#timers.size >= DIALERS_MAX) return report();
    const timer = this.#clock.after(NEXT_SECRET_MS, () => {
      this.#timers.delete(key);
      report();
    });
    this.#timers.set(key, timer);
  }

  /** Cancels the report for a peer that has proven a secret. */
  onProven(peer: PeerIdentity): void {
    const key = keyOf(peer);
    this.#timers.get(key)?.cancel();
    this.#timers.delete(key);
  }

  stop(): void {
    for (const timer of this.#timers.values()) timer.cancel();
    this.#timers.clear();
  }
}

/** Identifies one start of a node. */
function keyOf({ address, runs }: PeerIdentity): string {
  return `${address} ${runs[0]}`;
}
