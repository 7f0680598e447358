import { afterAll, expect } from "bun:test";
import { join } from "node:path";
import { SINCE } from "../../src/state_versions.ts";
import { convertState } from "../../src/storage/conversion/convert.ts";
import { SLOT_STRIDE } from "../../src/storage/row_ids.ts";
import { scanState } from "../../src/storage/verify/scan.ts";
import { type Argv, Generator, GROUPS } from "../compat/generator.ts";
import { MAKERS } from "../compat/makers.ts";
import { crashImage } from "../storage/crash_image.ts";
import { READS, WRITES } from "../system/commands/type_samples.ts";
import { cleanupAll, scratchDirectory } from "../system/harness.ts";
import { checkOut, testWithRelease } from "./release.ts";
import { type Code, codeIn, CURRENT, linesOf, openFile, START_MS, State } from "./state.ts";
import { LAST_RELEASE, releaseWith } from "./table.ts";
import { everyForm, ON_EVERY_FORM, readsOf } from "./workload.ts";
import { sample } from "../sample.ts";

afterAll(cleanupAll);

/** For longer runs, and for commits between releases. */
const { BALSA_TEST_COMMIT, BALSA_TEST_VERSIONS, BALSA_TEST_SEED = "1" } = process.env;
const VERSIONS = BALSA_TEST_VERSIONS?.split(",").map(Number) ??
  sample(Array.from({ length: LAST_RELEASE.stateVersion }, (_, at) => at + 1).reverse(), 7);
const COMMANDS = Number(process.env.BALSA_TEST_COMMANDS ?? 500);

const codeByCommit = new Map<string, Code>();

/**
 * What maxmemory counts, and the next insertion numbers. Each node numbers its slots and the groups
 * of streams freely.
 */
const SIZES = `
  SELECT d.db || ':' || (k.id % ${SLOT_STRIDE}), key,
    json_remove(details, iif(type = 'stream', '$.last_place', '$.none')), due_at_ms
  FROM keys AS k JOIN database AS d USING (slot)
  UNION ALL SELECT db, keys, data_bytes, last_id FROM database ORDER BY 1`;

/** Applies the same commands with the release and with this tree, which also converts its files. */
class Comparison {
  readonly #folder = scratchDirectory();
  readonly #version: number;
  readonly #old: State;
  readonly #current: State;
  #converted: State | undefined;
  #conversions = 0;

  constructor(code: Code, version: number) {
    this.#version = version;
    this.#old = new State(code, join(this.#folder, "old.db"), version);
    this.#current = new State(CURRENT, join(this.#folder, "current.db"), version);
  }

  apply(argv: Argv): void {
    const reply = this.#old.apply(argv);
    const versions = this.#old.versions();
    for (const state of [this.#current, this.#converted]) {
      const what = `${state === this.#current ? "new" : "converted"} file, entry ` +
        `${this.#old.ops.applied.index}: ${JSON.stringify(argv).slice(0, 200)}`;
      if (state === undefined) continue;
      expect(state.apply(argv), what).toBe(reply);
      expect(state.versions(), what).toEqual(versions);
    }
  }

  /** Continues from a conversion of the release's present file. */
  async convert(): Promise<void> {
    await this.#converted?.ops.close();
    this.#old.ops.flushAll();
    this.#current.ops.flushAll();
    const path = join(this.#folder, `converted-${this.#conversions++}.db`);
    const sql = openFile(crashImage(join(this.#folder, "old.db"), path));
    convertState(sql, { stepBytes: this.#conversions % 2 === 0 ? undefined : 50_000 });
    sql.close();
    expect(linesOf(path, SIZES)).toEqual(linesOf(join(this.#folder, "current.db"), SIZES));
    expect(digestOf(path)).toBe(digestOf(join(this.#folder, "current.db")));
    this.#converted = new State(CURRENT, path, this.#version);
    for (const key of [...this.#old.ops.keys(0)]) {
      for (const read of readsOf(key, this.#old.ops.find(0, key)!.type)) this.apply(read);
    }
  }

  async run(generator: Generator): Promise<void> {
    for (let count = 0; count < COMMANDS; count++) {
      const argv = generator.next();
      if (!/^(select|hello|debug|wait)/i.test(argv[0])) this.apply(argv);
      if (count % 250 === 249) await this.convert();
    }
    await this.close();
  }

  async close(): Promise<void> {
    for (const state of [this.#old, this.#current, this.#converted]) await state?.ops.close();
  }
}

function digestOf(path: string): number {
  const sql = openFile(path);
  const { digest } = scanState(sql, { withDigest: true });
  sql.close();
  return digest;
}

/** Each version gets other commands. */
function seedOf(version: number): number {
  return Number(BALSA_TEST_SEED) + version - 1;
}

async function compare(version: number): Promise<Comparison> {
  const commit = BALSA_TEST_COMMIT ?? releaseWith(version).commit;
  if (!codeByCommit.has(commit)) codeByCommit.set(commit, await codeIn(checkOut(commit)));
  return new Comparison(codeByCommit.get(commit)!, version);
}

testWithRelease.each(VERSIONS)(
  "version %d: values of every size give the release's replies and key versions",
  async (version) => {
    const comparison = await compare(version);
    for (const argv of everyForm(1300)) comparison.apply(argv);
    await comparison.convert();
    await comparison.run(new Generator(seedOf(version), ON_EVERY_FORM, START_MS));
  },
);

testWithRelease.each(VERSIONS.filter((version) => version >= SINCE.timeSeries))(
  "version %d: a sample of each type gives the release's replies and key versions",
  async (version) => {
    const comparison = await compare(version);
    for (const argv of [...WRITES, ...READS]) {
      // These two need the threads of a node.
      if (argv[1].includes("}small") && !/^(VSIM|VRANGE)$/.test(argv[0])) comparison.apply(argv);
    }
    await comparison.close();
  },
);

const CASES = VERSIONS.flatMap((version) =>
  GROUPS.filter((group) => group !== "connection").map((group) => [version, group] as const)
);

testWithRelease.each(CASES)(
  "version %d: random %s commands give the release's replies and key versions",
  async (version, group) => {
    const comparison = await compare(version);
    await comparison.run(new Generator(seedOf(version), MAKERS[group], START_MS));
  },
);
