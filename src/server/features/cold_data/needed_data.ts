import type { Bytes } from "../../../base/bytes.ts";
import type { DataCommand } from "../../../commands/command.ts";
import { keysOf, resolve } from "../../../commands/table.ts";
import { ErrorReply } from "../../../resp/reply.ts";
import { repliesOf, tenantOf } from "../../../storage/databases.ts";
import { damageOf } from "../../../storage/errors.ts";
import type { Attempt } from "../../../storage/misses/cache_misses.ts";
import type { KeyName, RedisOperations } from "../../../storage/redis_operations.ts";
import type { BatchCommand } from "../../entries/batch.ts";
import { withoutWrappers } from "../../entries/run_as.ts";
import { EVICT_NAME } from "../eviction/evict_command.ts";
import { resolveLogged } from "../../logged_commands.ts";
import { decodeTransaction, EXEC_NAME } from "../../writes/transaction_entry.ts";
import { ELEMENT_READS } from "./element_reads.ts";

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
  tryLoadLogged(round, logged, command);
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
  for (const logged of commands) tryLoadLogged(round, logged);
  round.end();
}

function tryLoadLogged(round: Round, logged: BatchCommand, command?: DataCommand): void {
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
    for (const write of writes) tryLoadLogged(round, write);
  } else if (argv[0] === EVICT_NAME) {
    // Its arguments are triples of database, key and version.
    for (let at = 1; at < argv.length; at += 3) round.loadKey(+argv[at], argv[at + 1]);
  } else {
    const args = withoutWrappers(argv);
    const resolved = command ?? resolveLogged(args);
    if (!(resolved instanceof ErrorReply)) loadCommand(round, { db, argv: args }, resolved);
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

/**
 * With fewer finished reads than this, the next round repeats them, which keeps their data cached.
 */
const RESUMED_READS_MIN = 128;

/**
 * One pass over the reads of a command or entry, within an `Attempt`: a series of passes that stop
 * at cache misses, and repeat when the pages are loaded. Skips the reads that earlier rounds
 * finished.
 */
class Round {
  readonly ops: RedisOperations;
  readonly #attempt: Attempt;
  readonly #readsId: object;
  /** The number of leading keys whose reads are finished, and of finished reads of the next key. */
  readonly #finished: { keys: number; elements: number };
  #nextKeyIndex = 0;

  /** `readsId` identifies the same reads across the rounds of the attempt. */
  constructor(attempt: Attempt, ops: RedisOperations, readsId: object) {
    this.ops = ops;
    this.#attempt = attempt;
    this.#readsId = readsId;
    this.#finished = attempt.endedReads?.get(readsId) ?? { keys: 0, elements: 0 };
  }

  /** Whether the attempt may start no more loads. */
  get isFull(): boolean {
    return this.#attempt.isAtLoadLimit;
  }

  /** Loads the next key. If the key has pages, `elements` supplies the reads that load some. */
  loadKey(db: number, key: Bytes, elements?: (run: (read: () => void) => void) => void): void {
    const finished = this.#finished;
    const at = this.#nextKeyIndex++;
    let hasPages = false;
    if (at < finished.keys) return;
    const isKeyLoaded = this.#run(() => hasPages = this.ops.load(db, key));
    if (!isKeyLoaded) return;
    // `finished` advances only without gaps. Reads after a gap run to start their loads early.
    const isFirstUnfinished = at === finished.keys;
    let readCount = 0;
    if (hasPages) {
      elements?.((read) => {
        const element = readCount++;
        if (isFirstUnfinished && element < finished.elements) return;
        const isDone = this.#run(read);
        if (isDone && isFirstUnfinished && element === finished.elements) finished.elements++;
      });
    }
    if (!isFirstUnfinished || finished.elements < readCount) return;
    finished.keys++;
    finished.elements = 0;
  }

  /** Records where the next round begins. */
  end(): void {
    if (this.#finished.keys + this.#finished.elements < RESUMED_READS_MIN) return;
    (this.#attempt.endedReads ??= new WeakMap()).set(this.#readsId, this.#finished);
  }

  /** Returns false if the read needs another round. */
  #run(read: () => void): boolean {
    try {
      return !this.isFull && this.#attempt.run(read);
    } catch (error) {
      rethrowDamage(error);
      return true;
    }
  }
}

/** Rethrows only damage. The command will hit any other error itself, and handle it then. */
function rethrowDamage(error: unknown): void {
  if (damageOf(error) !== undefined) throw error;
}
