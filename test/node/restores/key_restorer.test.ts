import { afterAll, expect, test } from "bun:test";
import { mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { OptionalServices } from "../../../src/base/optional_services.ts";
import { KeyRestorer } from "../../../src/node/restores/key_restorer.ts";
import { OK } from "../../../src/resp/reply.ts";

const directory = mkdtempSync(join(tmpdir(), "balsa-restores-"));
afterAll(() => rmSync(directory, { recursive: true }));

const CHOICE = { key: "user:*", db: undefined, at: undefined, cluster: undefined };
const QUIET = { debug() {}, info() {}, warn() {}, error() {} };
/** Finds one key and hands it over when it is told to write. */
const READER = `
  const send = (...words) =>
    process.stdout.write("*" + words.length + "\\r\\n" +
      words.map((word) => "$" + word.length + "\\r\\n" + word + "\\r\\n").join(""));
  let lines = 0;
  process.stdin.on("data", (text) => {
    for (const _ of String(text).match(/\\n/g)) {
      if (++lines === 1) send("names", "0", "user:1", "string");
      if (lines === 2) send("found", "7", "1000", "0");
      if (lines === 3) send("values", "0", "user:1", "0", "x", "0");
      if (lines === 4) send("end");
    }
  });`;

function restorerWith(script: string) {
  const data = mkdtempSync(join(directory, "data-"));
  const make = () =>
    new KeyRestorer({
      program: { program: process.execPath, args: ["-e", script] },
      clusterId: () => undefined,
      place: { url: "file:///nowhere" },
      data,
      driver: "auto",
      logger: QUIET,
      services: new OptionalServices(QUIET),
      execute: (commands) =>
        Promise.resolve({
          replies: commands.map(([name]) => name === "RESTORE" ? OK : 0),
          position: { index: 1, position: 0 },
        }),
      users: { refusal: () => undefined },
      commandMemoryBytes: () => Infinity,
    });
  return { data, make, restorer: make() };
}

async function reached(restorer: KeyRestorer, phase: string): Promise<void> {
  while (restorer.state.phase !== phase) await Bun.sleep(10);
}

async function emptied(data: string): Promise<void> {
  while (readdirSync(data).length > 0) await Bun.sleep(10);
}

test(
  "keys are found, written when they are confirmed, and one restore runs at a time",
  async () => {
    const { data, restorer } = restorerWith(READER);
    expect(restorer.find({ ...CHOICE, at: "someday" }, () => "all")?.text).toMatch(
      /^ERR at must be a time/,
    );
    expect(restorer.state.phase).toBe("none");
    expect(restorer.find(CHOICE, () => "all")).toBeUndefined();
    expect(restorer.find(CHOICE, () => "all")?.status).toBe(409);
    await reached(restorer, "found");
    const { id, found, moment } = restorer.state;
    expect(found).toMatchObject({ keys: 1, existing: 0 });
    expect(moment).toEqual({ index: 7, time: "1970-01-01T00:00:01.000Z" });
    expect(restorer.write("other", "keep", () => "all")?.status).toBe(409);
    expect(restorer.write(id, "keep", () => "all")).toBeUndefined();
    await reached(restorer, "done");
    expect(restorer.state.written).toEqual({ keys: 1, kept: 0, refused: 0 });
    expect(restorer.cancel(id)?.status).toBe(409);
    await emptied(data);
  },
  300_000,
);

test("a cancelled restore writes nothing and leaves nothing", async () => {
  const { data, restorer } = restorerWith(READER);
  restorer.find(CHOICE, () => "all");
  await reached(restorer, "found");
  expect(restorer.cancel(restorer.state.id)).toBeUndefined();
  expect(restorer.state).toMatchObject({ phase: "cancelled", found: { keys: 1 } });
  expect(restorer.state.written).toBeUndefined();
  await emptied(data);
  // The next one begins at once.
  expect(restorer.find(CHOICE, () => "all")).toBeUndefined();
  await reached(restorer, "found");
  await restorer.stop();
  await emptied(data);
}, 300_000);

test("a process that dies is reported with its last error output", async () => {
  const { data, restorer } = restorerWith(`console.error("no such disk"); process.exit(3)`);
  restorer.find(CHOICE, () => "all");
  await reached(restorer, "failed");
  expect(restorer.state.error).toMatch(/has failed: .*no such disk/s);
  await emptied(data);
}, 300_000);

test("a node that died while it wrote keys reports that after its start", () => {
  const { data, make } = restorerWith(READER);
  const noted = { id: "a1", phase: "writing", key: "user:*" };
  for (const name of ["restored-keys-a1", "restored-keys-b2"]) mkdirSync(join(data, name));
  writeFileSync(join(data, "restored-keys-a1", "writing.json"), JSON.stringify(noted));
  const { state } = make();
  expect(state).toMatchObject({ id: "a1", phase: "failed", key: "user:*" });
  expect(state.error).toMatch(/the node stopped meanwhile/);
  expect(readdirSync(data)).toEqual([]);
  expect(make().state.phase).toBe("none");
});
