import { createHash } from "node:crypto";
import type { Bytes } from "../../base/bytes.ts";
import type { TenantId } from "../databases.ts";

/** The stored reply to a command that came with an idempotency key. */
export interface FingerprintedReply {
  /** Identifies the command: see `fingerprint`. A space and the hash slot of its keys may follow. */
  readonly fingerprint: Bytes;
  /** The encoded reply. */
  readonly reply: Bytes;
}

export interface StoredReply extends FingerprintedReply {
  readonly tenant: TenantId;
  readonly key: Bytes;
  /** The log time at which it expires. */
  readonly dueAtMs: number;
}

/** A fingerprint of a command, its database and arguments: 128 bits of their SHA-256, in hex. */
export function fingerprint(db: number, argv: readonly Bytes[]): Bytes {
  const hash = createHash("sha256");
  hash.update(String(db));
  for (const argument of argv) {
    hash.update(`,${argument.length}:`);
    hash.update(argument, "latin1");
  }
  return hash.digest("hex").slice(0, 32);
}
