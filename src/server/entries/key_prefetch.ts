import type { Bytes } from "../../base/bytes.ts";
import { PREFETCH_MAX, type RedisOperations } from "../../storage/redis_operations.ts";

interface KeyedCommand {
  readonly db: number;
  readonly argv: readonly Bytes[];
}

/** A longer word is rarely a key, and takes long to hash. */
const KEY_BYTES_MAX = 256;

/**
 * Call it before each command of a series; `at` is the command's index. It has the cache load the
 * keys of the next commands at once, so that their lookups do not wait for main memory one by one.
 */
export function prefetchKeys(
  ops: RedisOperations,
  commands: readonly KeyedCommand[],
  at: number,
): void {
  if (at % PREFETCH_MAX !== 0 || commands.length - at < 2) return;
  const keys: Bytes[] = [];
  for (const { argv } of commands.slice(at, at + PREFETCH_MAX)) {
    // The second word is the key of nearly all commands, and a wrong guess changes nothing.
    if (argv.length > 1 && argv[1].length <= KEY_BYTES_MAX) keys.push(argv[1]);
  }
  ops.prefetch(commands[at].db, keys);
}
