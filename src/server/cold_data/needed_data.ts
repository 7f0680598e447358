import type { Bytes } from "../../base/bytes.ts";
import type { DataCommand } from "../../commands/command.ts";
import { keysOf, resolve } from "../../commands/table.ts";
import { ErrorReply } from "../../resp/reply.ts";
import { damageOf } from "../../storage/errors.ts";
import type { Attempt } from "../../storage/misses/cache_misses.ts";
import type { KeyName, RedisOperations } from "../../storage/redis_operations.ts";
import { EVICT_NAME } from "../eviction/evict_command.ts";
import { resolveLogged } from "../state_machine/resolve_logged.ts";
import { decodeTransaction, EXEC_NAME } from "../writes/transaction_entry.ts";
import type { BatchCommand } from "../entries/batch.ts";
import { ELEMENT_READS } from "./element_reads.ts";
import { withoutUser } from "../entries/run_as.ts";

/**
 * Brings what a command will read into the cache, as far as its arguments say. What is on the disk
 * is loaded for the attempt, which then waits. `command`: by default, that of the log for `argv`.
 */
export function loadData(
  attempt: Attempt,
  ops: RedisOperations,
  logged: BatchCommand,
  command?: DataCommand,
): void {
  try {
    loadLogged(attempt, ops, logged, command);
  } catch (error) {
    rethrowDamage(error);
  }
}

function loadLogged(
  attempt: Attempt,
  ops: RedisOperations,
  { db, argv }: BatchCommand,
  command?: DataCommand,
): void {
  if (argv.length === 0 || attempt.isFull) return;
  if (argv[0] === EXEC_NAME) {
    const { watched, writes } = decodeTransaction(argv);
    loadKeys(attempt, ops, watched);
    for (const write of writes) loadData(attempt, ops, write);
  } else if (argv[0] === EVICT_NAME) {
    for (let at = 1; at < argv.length; at += 3) loadKey(attempt, ops, +argv[at], argv[at + 1]);
  } else {
    const words = withoutUser(argv);
    const resolved = command ?? resolveLogged(words);
    if (!(resolved instanceof ErrorReply)) loadCommand(attempt, ops, { db, argv: words }, resolved);
  }
}

export function loadKeys(attempt: Attempt, ops: RedisOperations, keys: readonly KeyName[]): void {
  for (const { db, key } of keys) loadKey(attempt, ops, db, key);
}

function loadCommand(
  attempt: Attempt,
  ops: RedisOperations,
  { db, argv }: BatchCommand,
  command: DataCommand,
): void {
  if (command.name === "idempotent") {
    // These words are a client's, and nothing has checked them yet.
    const inner = resolve(argv.slice(3));
    if (inner instanceof ErrorReply || inner.path !== "write" || inner.name === command.name) {
      return;
    }
    return loadCommand(attempt, ops, { db, argv: argv.slice(3) }, inner);
  }
  const keys = namedKeys(command, argv);
  const elementReads = ELEMENT_READS.get(command.name);
  for (let at = 0; at < keys.length; at++) {
    if (!loadKey(attempt, ops, db, keys[at]) || elementReads === undefined) continue;
    elementReads({ ops, db, key: keys[at], argv }, (read) => run(attempt, read));
  }
}

function namedKeys(command: DataCommand, argv: readonly Bytes[]): readonly Bytes[] {
  if (command.runsScript) return argv.slice(3, 3 + Number(argv[2]));
  return command.name === "watch" ? argv.slice(1) : keysOf(command, argv);
}

/** Returns whether the key is in the cache now, and has pages besides. */
function loadKey(attempt: Attempt, ops: RedisOperations, db: number, key: Bytes): boolean {
  let hasPages = false;
  run(attempt, () => hasPages = ops.load(db, key));
  return hasPages;
}

function run(attempt: Attempt, read: () => void): void {
  if (attempt.isFull) return;
  try {
    attempt.run(read);
  } catch (error) {
    rethrowDamage(error);
  }
}

/** The command will meet any other error itself, and answer or undo it. */
function rethrowDamage(error: unknown): void {
  if (damageOf(error) !== undefined) throw error;
}
