import type { Bytes } from "../bytes.ts";
import { isKeyRefusal } from "../hooks.ts";
import { Status } from "../reply.ts";
import { run, runAll } from "../server.ts";
import { refusalsOf } from "../session.ts";
import { Usage } from "./usage.ts";

/** Larger databases are sampled first, because a scan is slow and starts with the newest keys. */
const SAMPLED_KEYS_MIN = 10_000;
/** More keys are scanned only if the user asks for it. */
const SCANNED_KEYS_MAX = 200_000;
const SAMPLE = 2000;
/** The keys sampled per request: few, so that other clients do not have to wait. */
const SAMPLE_AT_ONCE = 50;
const SCAN_AT_ONCE = 500;

export interface Measured {
  readonly usage: Usage;
  /** The keys that were measured, and those that will be. */
  readonly done: number;
  readonly planned: number;
  /** Keys that the user may not read. */
  readonly forbidden: number;
  readonly isSample: boolean;
  readonly isFinished: boolean;
}

/**
 * Measures the keys of databases, given with their numbers of keys. Yields after each request.
 * During a scan that follows a sample, the usage is still that of the sample.
 */
export async function* measure(
  databases: ReadonlyMap<number, number>,
  isFull: boolean,
): AsyncGenerator<Measured> {
  let first: Measured | undefined;
  for await (first of pass(databases, (keys) => keys > SAMPLED_KEYS_MIN)) {
    if (!first.isFinished) yield first;
  }
  const total = [...databases.values()].reduce((sum, keys) => sum + keys, 0);
  if (!first!.isSample || (!isFull && total > SCANNED_KEYS_MAX)) return yield first!;
  for await (const next of pass(databases, () => false)) {
    yield next.isFinished ? next : { ...next, usage: first!.usage, isSample: true };
  }
}

async function* pass(
  databases: ReadonlyMap<number, number>,
  isSampled: (keys: number) => boolean,
): AsyncGenerator<Measured> {
  const sizes = [...databases.values()];
  const state = {
    usage: new Usage(),
    done: 0,
    planned: sizes.reduce((sum, keys) => sum + (isSampled(keys) ? SAMPLE : keys), 0),
    forbidden: 0,
    isSample: sizes.some(isSampled),
    isFinished: false,
  };
  for (const [db, total] of databases) {
    const weight = isSampled(total) ? total / SAMPLE : 1;
    for await (const names of isSampled(total) ? sampled(db) : scanned(db)) {
      // Ask first, because each refused command would be an entry in the ACL log.
      const refusals = await refusalsOf(names.map((name) => ["MEMORY", "USAGE", name]), db);
      const allowed = names.filter((_, i) => !isKeyRefusal(refusals[i]));
      const reads = allowed.flatMap((name) => [["TYPE", name], ["MEMORY", "USAGE", name]]);
      const replies = await runAll(reads, db);
      allowed.forEach((name, i) => {
        const [type, bytes] = [replies[2 * i], replies[2 * i + 1]];
        if (type instanceof Status && typeof bytes === "number") {
          state.usage.add({ db, name, type: type.text, bytes }, weight);
        }
      });
      state.forbidden += names.length - allowed.length;
      state.done += names.length;
      yield { ...state };
    }
  }
  yield { ...state, isFinished: true };
}

async function* scanned(db: number): AsyncGenerator<readonly Bytes[]> {
  let cursor = "0";
  do {
    const reply = await run(["SCAN", cursor, "COUNT", `${SCAN_AT_ONCE}`], db);
    const [next, names] = reply as [Bytes, Bytes[]];
    yield names;
    cursor = next;
  } while (cursor !== "0");
}

async function* sampled(db: number): AsyncGenerator<readonly Bytes[]> {
  for (let asked = 0; asked < SAMPLE; asked += SAMPLE_AT_ONCE) {
    const names = await runAll(Array.from({ length: SAMPLE_AT_ONCE }, () => ["RANDOMKEY"]), db);
    yield names.filter((name) => typeof name === "string");
  }
}
