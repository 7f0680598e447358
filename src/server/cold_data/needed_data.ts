import type { Bytes } from "../../base/bytes.ts";
import type { DataCommand } from "../../commands/command.ts";
import { keysOf, resolve } from "../../commands/table.ts";
import { ErrorReply } from "../../resp/reply.ts";
import type { Attempt } from "../../storage/misses/cache_misses.ts";
import type { KeyName, RedisOperations } from "../../storage/redis_operations.ts";
import { EVICT_NAME } from "../eviction/evict_command.ts";
import { resolveLogged } from "../logged_commands.ts";
import { decodeTransaction, EXEC_NAME } from "../writes/transaction_entry.ts";
import type { BatchCommand } from "../entries/batch.ts";
import { ELEMENT_READS } from "./element_reads.ts";
import { rethrowDamage, Round } from "./round.ts";
import { withoutUser } from "../entries/run_as.ts";
import { repliesOf, tenantOf } from "../../storage/databases.ts";

/**
 * Loads the data that a command's arguments name into the cache. Each cache miss starts a load for
 * the attempt, which then waits. `command`: by default, the logged command for `argv`.
 */
export function loadData(
  attempt: Attempt,
  ops: RedisOperations,
  logged: BatchCommand,
  command?: DataCommand,
): void {
  const round = new Round(attempt, ops, logged);
  tryLogged(round, logged, command);
  round.end();
}

/** Like `loadData`, for the commands of an entry. `batch` identifies them across rounds. */
export function loadCommands(
  attempt: Attempt,
  ops: RedisOperations,
  batch: object,
  commands: readonly BatchCommand[],
): void {
  const round = new Round(attempt, ops, batch);
  for (const logged of commands) tryLogged(round, logged);
  round.end();
}

function tryLogged(round: Round, logged: BatchCommand, command?: DataCommand): void {
  try {
    loadLogged(round, logged, command);
  } catch (error) {
    rethrowDamage(error);
  }
}

function loadLogged(round: Round, { db, argv }: BatchCommand, command?: DataCommand): void {
  if (argv.length === 0 || round.isFull) return;
  if (argv[0] === EXEC_NAME) {
    const { watched, writes } = decodeTransaction(argv);
    for (const { db, key } of watched) round.loadKey(db, key);
    for (const write of writes) tryLogged(round, write);
  } else if (argv[0] === EVICT_NAME) {
    for (let at = 1; at < argv.length; at += 3) round.loadKey(+argv[at], argv[at + 1]);
  } else {
    const words = withoutUser(argv);
    const resolved = command ?? resolveLogged(words);
    if (!(resolved instanceof ErrorReply)) loadCommand(round, { db, argv: words }, resolved);
  }
}

export function loadKeys(attempt: Attempt, ops: RedisOperations, keys: readonly KeyName[]): void {
  const round = new Round(attempt, ops, keys);
  for (const { db, key } of keys) round.loadKey(db, key);
}

function loadCommand(round: Round, { db, argv }: BatchCommand, command: DataCommand): void {
  if (command.name === "idempotent") {
    // Validate the wrapped command, because these arguments come unchecked from a client.
    const inner = resolve(argv.slice(3));
    if (inner instanceof ErrorReply || inner.path !== "write" || inner.name === command.name) {
      return;
    }
    round.loadKey(repliesOf(tenantOf(db)), argv[1]);
    return loadCommand(round, { db, argv: argv.slice(3) }, inner);
  }
  const { ops } = round;
  const elementReads = ELEMENT_READS.get(command.name);
  for (const key of namedKeys(command, argv)) {
    if (round.isFull) return;
    round.loadKey(db, key, elementReads && ((run) => elementReads({ ops, db, key, argv }, run)));
  }
}

function namedKeys(command: DataCommand, argv: readonly Bytes[]): readonly Bytes[] {
  if (command.runsScript) return argv.slice(3, 3 + Number(argv[2]));
  return command.name === "watch" ? argv.slice(1) : keysOf(command, argv);
}
