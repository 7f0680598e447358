import type { Bytes } from "../../base/bytes.ts";
import { PREFETCH_MAX, type RedisOperations } from "../../storage/redis_operations.ts";

interface KeyedCommand {
  readonly db: number;
  readonly argv: readonly Bytes[];
}

/** A longer argument is rarely a key, and is slow to hash. */
const KEY_BYTES_MAX = 256;
const SHA1_LENGTH = 40;

/**
 * Call before each command of a series; `at` is the command's index. Prefetches the cached keys of
 * the next commands together, so that their lookups do not wait for main memory one by one.
 */
export function prefetchKeys(
  ops: RedisOperations,
  commands: readonly KeyedCommand[],
  at: number,
): void {
  if (at % PREFETCH_MAX !== 0 || commands.length - at < 2) return;
  const keys: Bytes[] = [];
  const end = Math.min(at + PREFETCH_MAX, commands.length);
  let previous: Bytes = "";
  for (let i = at; i < end; i++) {
    const key = likelyKey(commands[i].argv);
    if (key.length <= KEY_BYTES_MAX && key !== previous) {
      previous = key;
      keys.push(key);
    }
  }
  ops.prefetch(commands[at].db, keys);
}

/** Guesses the first key, for EVALSHA and nearly all other commands. A wrong guess is harmless. */
function likelyKey(argv: readonly Bytes[]): Bytes {
  // EVALSHA sha1 numkeys key
  if (argv.length > 3 && argv[1].length === SHA1_LENGTH && argv[2].length === 1) return argv[3];
  return argv.length > 1 ? argv[1] : "";
}
