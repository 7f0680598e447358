import type { FlushPart } from "../../../src/storage/flush/writer.ts";
import { type Checkpointer, InlineCheckpointer } from "../../../src/storage/flush/checkpointer.ts";
import { FlushRunner } from "../../../src/storage/flush/runner.ts";
import type { FlushBatch, FlushWriter } from "../../../src/storage/flush/writer.ts";
import { WorkerOutcome } from "../../../src/storage/workers/outcome.ts";
import type { SqlDatabase } from "../../../src/storage/sqlite/types.ts";

/** Replaces the flush thread. Runs a batch when `isRunning` returns true. */
class FakeFlushWriter implements FlushWriter {
  readonly rowsMin = 1;
  readonly #outcome = new WorkerOutcome();
  readonly #runner: FlushRunner;
  readonly #isRunning: () => boolean;
  readonly #batches: { strings: readonly string[]; batch: FlushBatch }[] = [];
  #textsKnown = 0;

  constructor(sql: SqlDatabase, isRunning: () => boolean) {
    this.#runner = new FlushRunner(sql, this.#outcome);
    this.#isRunning = isRunning;
  }

  get pending(): number {
    if (this.#batches.length > 0 && this.#isRunning()) this.#runOne();
    return this.#batches.length;
  }

  write(
    texts: readonly string[],
    { data, strings, records }: FlushPart,
    place: { first: boolean; last: boolean },
  ) {
    if (place.first) this.#outcome.begin();
    const added = texts.slice(this.#textsKnown);
    this.#batches.push({
      strings,
      batch: { kind: "write", texts: added, data, records, ...place },
    });
    this.#textsKnown = texts.length;
  }

  isCommitted(): boolean {
    return this.#outcome.isCommitted();
  }

  abandon(): void {
    const data = new ArrayBuffer(0);
    const batch: FlushBatch = { kind: "abandon", texts: [], data, first: false, last: false };
    this.#batches.push({ strings: [], batch });
    this.wait();
  }

  wait(): void {
    while (this.#batches.length > 0) this.#runOne();
  }

  close(): void {
    this.#runner.rollback();
  }

  #runOne(): void {
    const { strings, batch } = structuredClone(this.#batches.shift()!);
    if (strings.length > 0) this.#runner.receiveStrings(strings);
    this.#runner.receiveBatch(batch);
  }
}

/** Checkpoints on the event loop. Flushes use `other`, a second connection. */
export class FakeFlushCheckpointer implements Checkpointer {
  readonly isBusy = false;
  readonly flushWriter: FakeFlushWriter;
  readonly #inline: InlineCheckpointer;
  readonly #other: SqlDatabase;

  constructor(sql: SqlDatabase, other: SqlDatabase, isRunning: () => boolean) {
    other.exec("PRAGMA wal_autocheckpoint = 0");
    this.#inline = new InlineCheckpointer(sql);
    this.#other = other;
    this.flushWriter = new FakeFlushWriter(other, isRunning);
  }

  run(mode: Parameters<Checkpointer["run"]>[0]): void {
    this.#inline.run(mode);
  }

  afterCommit(): void {
    this.#inline.afterCommit();
  }

  close(): Promise<void> {
    this.flushWriter.close();
    this.#other.close();
    return Promise.resolve();
  }
}
