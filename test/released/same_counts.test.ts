// The nodes of a mixed cluster must count the same work and memory for a command, and stop it at the
// same point, although their trees have pages of different shapes.
import { afterAll, expect } from "bun:test";
import { join } from "node:path";
import type { Bytes } from "../../src/base/bytes.ts";
import { Prng } from "../../src/base/prng.ts";
import { SINCE } from "../../src/state_versions.ts";
import { databaseId } from "../../src/storage/databases.ts";
import { scanState } from "../../src/storage/verify/scan.ts";
import { testSeed } from "../seeds.ts";
import { cleanupAll, ROOT, scratchDirectory } from "../system/harness.ts";
import { collectionCommand, collections } from "./collection_workload.ts";
import { checkOut, testWithRelease } from "./release.ts";
import { codeIn, openFile, START_MS } from "./state.ts";
import { LAST_RELEASE } from "./table.ts";

afterAll(cleanupAll);

const COMMANDS = Number(process.env.BALSA_TEST_COMMANDS ?? 250);
/** A database of a tenant, for which all kinds of work are counted. */
const DB = databaseId(1, 0);
const UNITS = 1e9;

interface Limits {
  readonly units: number;
  readonly bytes: number;
  /** Whether the command runs in the log. Otherwise it is the read of one client. */
  readonly isLogged: boolean;
}

/** Opens a state with the code in `root`. */
async function openState(root: string, version: number, cacheBytes: number) {
  const load = (path: string) => import(join(root, "src", path));
  const { SqlRedisOperations, LocalRunner } = await codeIn(root);
  const { resolve } = await load("commands/table.ts");
  const { runCommand } = await load("commands/run.ts");
  const { encodeForScript } = await load("commands/scripting/values.ts");
  const { valueJson } = await load("listeners/http/reply.ts");
  const { encodeReply } = await load("resp/encoder.ts");
  const { encodedBytes, memoryBytes } = await load("resp/reply_slices.ts");
  const { packReply } = await load("resp/reply_pack.ts");
  const { digestReply } = await load("server/cluster/digest.ts");
  const path = join(scratchDirectory(), "state.db");
  const ops = new SqlRedisOperations(openFile(path), { cacheBytes, now: () => 0 });
  ops.setApplied({ ...ops.applied, version });
  const { context } = new LocalRunner(START_MS, ops);
  context.version = version;
  const { work } = ops;
  // The field had another name in earlier releases.
  if ("left" in work) {
    Object.defineProperty(work, "unitsLeft", {
      get: () => work.left,
      set: (units: number) => void (work.left = units),
    });
  }

  /** Runs a command, and returns all that other nodes must agree on. */
  function attempt(argv: readonly Bytes[], { units, bytes, isLogged }: Limits) {
    const command = resolve(argv);
    context.entryPrng = new Prng(ops.applied.index);
    context.logTimeMs = context.nowMs = START_MS + ops.applied.index;
    context.beginCommand(DB);
    context.replyBytesLeft = bytes;
    work.memory.beginEntry(version, Infinity);
    work.memory.begin(bytes, isLogged || command.path === "write");
    work.calibrate(work.unitsLeft = units);
    work.changes = 0;
    const counts = () => {
      const { kept, held, peak } = work.memory;
      return { left: work.unitsLeft, kept, held, peak, changes: work.changes };
    };
    try {
      const reply = runCommand(context, command, argv);
      const forms = [2, 3].flatMap((protocol) => [
        encodeReply(reply, protocol),
        encodedBytes(reply, protocol),
        encodeForScript(reply, protocol),
      ]);
      forms.push(valueJson(reply, false), memoryBytes(reply), digestReply(0, reply, version));
      // An empty array of pairs is stored in another form, which means the same.
      forms.push(packReply(reply).replace('{"pairs":[]}', "[]"));
      return { ...counts(), replyBytesLeft: context.replyBytesLeft, forms };
    } catch (error) {
      return { ...counts(), stoppedBy: (error as Error).constructor.name };
    } finally {
      work.memory.end();
      work.unitsLeft = Infinity;
      work.isCalibrated = false;
    }
  }

  return {
    attempt,
    undo: () => ops.goBack(),
    commit(): void {
      ops.setApplied({ ...ops.applied, index: ops.applied.index + 1 });
      ops.flushAll();
    },
    versions: () =>
      [...ops.keys(DB)].map((key) => {
        const { version, encoding, size, dataBytes } = ops.findWithoutUse(DB, key)!;
        return `${key} ${version} ${encoding} ${size} ${dataBytes}`;
      }),
    async closeWithDigest(): Promise<number> {
      await ops.close();
      const sql = openFile(path);
      const { digest } = scanState(sql, { withDigest: true });
      sql.close();
      return digest;
    },
  };
}

const VERSIONS = process.env.BALSA_TEST_VERSIONS?.split(",").map(Number) ??
  [LAST_RELEASE.stateVersion, SINCE.hashOrder - 1];

testWithRelease.each(VERSIONS)(
  "version %d: commands on collections have the release's replies, counts and limits",
  async (version) => {
    const seed = testSeed(version);
    const prng = new Prng(seed);
    const old = await openState(checkOut(LAST_RELEASE.commit), version, 2 ** 26);
    // The small cache evicts pages in the middle of a command.
    const current = [
      await openState(ROOT, version, 2 ** 26),
      await openState(ROOT, version, 30_000),
    ];
    const all = [old, ...current];
    const stops = new Set<string>();
    const compare = (argv: readonly Bytes[], limits: Limits) => {
      const what = `seed ${seed}, ${JSON.stringify([limits, argv]).slice(0, 300)}`;
      const expected = old.attempt(argv, limits);
      for (const state of current) expect(state.attempt(argv, limits), what).toEqual(expected);
      if ("stoppedBy" in expected) stops.add(expected.stoppedBy);
      return expected;
    };
    const unlimited = { units: UNITS, bytes: 2 ** 40, isLogged: true };
    for (const argv of collections()) {
      compare(argv, unlimited);
      for (const state of all) state.commit();
    }
    const dumpOf = (key: Bytes): Bytes => {
      const { forms } = old.attempt(["DUMP", key], unlimited) as { forms: Bytes[] };
      return forms[0].slice(forms[0].indexOf("\n") + 1, -2);
    };
    for (let count = 0; count < COMMANDS; count++) {
      const argv = collectionCommand(prng, dumpOf);
      const limits = { ...unlimited, isLogged: prng.below(3) > 0 };
      const whole = compare(argv, limits);
      if (whole.changes > 0 && prng.below(2) === 0) {
        for (const state of all) state.commit();
        for (const state of current) expect(state.versions()).toEqual(old.versions());
        continue;
      }
      if (whole.changes > 0) { for (const state of all) state.undo(); }
      // Both limits fall somewhere inside the command, and either may be the first.
      const usedBytes = "forms" in whole ? limits.bytes - whole.replyBytesLeft : 0;
      const units = 1 + (UNITS - whole.left) * prng.next() * 1.3;
      const bytes = Math.max(whole.peak, usedBytes) * prng.next() * 1.3;
      const stopped = compare(argv, { ...limits, units, bytes });
      if (whole.changes + stopped.changes > 0) { for (const state of all) state.undo(); }
    }
    expect([...stops].sort()).toEqual(["ReplyTooLong", "TooMuchMemory", "TooMuchWork"]);
    const digest = await old.closeWithDigest();
    for (const state of current) expect(await state.closeWithDigest()).toBe(digest);
  },
);
