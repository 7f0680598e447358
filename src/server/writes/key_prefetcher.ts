import type { Bytes } from "../../base/bytes.ts";
import { PREFETCH_MAX, type RedisOperations } from "../../storage/redis_operations.ts";
import { EXEC_NAME, firstWriteIn, nextWriteIn } from "./transaction_entry.ts";

/** The bit of lower-case letters, and "ev" and "fc" as numbers. */
const LOWER = 0x20;
const EV = 0x6576;
const FC = 0x6663;

/** The part of a command with its keys. */
interface Keyed {
  readonly db: number;
  readonly argv: readonly Bytes[];
}

/**
 * Announces to the cache which keys the next commands of a series will look up. The commands then
 * find their keys without waiting for main memory.
 */
export class KeyPrefetcher {
  readonly #ops: RedisOperations;
  readonly #keys: Bytes[] = new Array(PREFETCH_MAX).fill("");

  constructor(ops: RedisOperations) {
    this.#ops = ops;
  }

  /** Call it before each command of `commands`; `at` is the command's index. */
  before(commands: readonly Keyed[], at: number): void {
    if (at % PREFETCH_MAX !== 0 || this.#ops.prefetch === undefined) return;
    const end = Math.min(commands.length, at + PREFETCH_MAX);
    const { db } = commands[at];
    const keys = this.#keys;
    let count = 0;
    for (let i = at; i < end; i++) {
      const { argv, db: other } = commands[i];
      if (argv[0] === EXEC_NAME) {
        count = this.#addWritten(db, argv, count);
        continue;
      }
      if (count === PREFETCH_MAX) count = this.#fetch(db);
      // The first key is the second word of nearly all commands.
      const place = argv.length > 3 && isCounted(argv[0]) ? 3 : 1;
      if (other !== db || place >= argv.length) continue;
      if (count === 0 || argv[place] !== keys[count - 1]) keys[count++] = argv[place];
    }
    if (count > 1) this.#ops.prefetch(db, keys, count);
  }

  /** Adds the first key of each write of an EXEC to `count` others. Returns the new count. */
  #addWritten(db: number, words: readonly Bytes[], count: number): number {
    for (let at = firstWriteIn(words); at + 3 < words.length; at = nextWriteIn(words, at)) {
      if (count === PREFETCH_MAX) count = this.#fetch(db);
      this.#keys[count++] = words[at + 3];
    }
    return count;
  }

  /** Fetches the keys when there is no space for more. Returns how many are left. */
  #fetch(db: number): number {
    this.#ops.prefetch?.(db, this.#keys, PREFETCH_MAX);
    return 0;
  }
}

/** Whether a command begins like EVAL, EVALSHA and FCALL: `name script numkeys key …`. */
function isCounted(name: Bytes): boolean {
  const start = (name.charCodeAt(0) | LOWER) << 8 | name.charCodeAt(1) | LOWER;
  return start === EV || start === FC;
}
