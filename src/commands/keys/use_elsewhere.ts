import type { Bytes } from "../../base/bytes.ts";
import { err, ErrorReply } from "../../resp/reply.ts";
import type { RedisOperations } from "../../storage/redis_operations.ts";
import { optionName } from "../parse.ts";

/** The seconds since a key's last use, and Redis's logarithmic counter of its uses. */
export interface UseOfKey {
  readonly idleS: number;
  readonly uses: number;
}

/** The use of keys at the other nodes, for a client to which the cluster is one server. */
export interface KeyUseElsewhere {
  /** Returns an error if the nodes were not asked for this key, or one has not answered. */
  find(db: number, key: Bytes): UseOfKey | ErrorReply;
}

export const USE_UNKNOWN: ErrorReply = err(
  "The key's use at the other nodes is unknown: pass the key in KEYS, and name IDLETIME or FREQ " +
    "in quotes, or call OBJECT outside the script",
);

/** For a read whose client is at another node. */
export const NO_USE_KNOWN: KeyUseElsewhere = { find: () => USE_UNKNOWN };

/** Whether a request reports the use of the key in its third argument. */
export function isUseCommand(name: string, argv: readonly Bytes[]): boolean {
  if (name === "debug") return argv.length === 3 && optionName(argv[1]) === "object";
  return name === "object|idletime" || name === "object|freq";
}

/** The seconds since the last use of an existing key, here or elsewhere. */
export function idleSecondsOf(
  ops: RedisOperations,
  db: number,
  key: Bytes,
  elsewhere: KeyUseElsewhere | undefined,
): number | ErrorReply {
  const others = elsewhere?.find(db, key);
  if (others instanceof ErrorReply) return others;
  return Math.min(ops.idleSeconds(db, key), others?.idleS ?? Infinity);
}
