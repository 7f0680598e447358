import { afterAll, expect, spyOn, test } from "bun:test";
import { mkdtempSync, readdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type Bytes, toBuffer } from "../../../src/base/bytes.ts";
import { Prng } from "../../../src/base/prng.ts";
import {
  RdbFileError,
  RdbFileReader,
  type RdbItem,
} from "../../../src/commands/rdb/file_reader.ts";
import { RdbFileWriter } from "../../../src/commands/rdb/file_writer.ts";
import { withFooter } from "../../../src/commands/rdb/footer.ts";
import type { DumpedValue } from "../../../src/commands/rdb/value.ts";
import { writeListpack } from "../../../src/commands/rdb/listpack_writer.ts";
import { writeValue } from "../../../src/commands/rdb/write.ts";
import { writeString } from "../../../src/commands/rdb/writer.ts";
import { DataLoader } from "../../../src/node/imports/data_loader.ts";
import { KeyFeed } from "../../../src/storage/loading/key_feed.ts";
import { SYSTEM_DISK } from "../../../src/storage/disk.ts";
import { isPackedType, type PackedType, unpack } from "../../../src/storage/collections/packing.ts";
import { NO_EXPIRY } from "../../../src/storage/redis_operations.ts";
import { bytesFromSql, bytesToSql } from "../../../src/storage/sqlite/bytes.ts";
import type { SqlValue } from "../../../src/storage/sqlite/types.ts";
import { loadSqlite } from "../../../src/storage/sqlite/load.ts";
import { VALUES } from "../../commands/rdb/values.ts";

const directory = mkdtempSync(join(tmpdir(), "balsa-loader-"));
afterAll(() => rmSync(directory, { recursive: true }));
const driver = await loadSqlite();
const prng = new Prng(Number(process.env.FUZZ_SEED ?? "7"));
const ROUNDS = Number(process.env.FUZZ_ROUNDS ?? "20");

function word(): Bytes {
  const length = prng.below([3, 20, 20, 80, 1200][prng.below(prng.below(10) === 0 ? 5 : 4)]);
  if (prng.below(3) === 0) return String(prng.below(10 ** (1 + prng.below(9))) - 500);
  const limit = prng.below(3) === 0 ? 256 : 128;
  return Array.from({ length }, () => String.fromCharCode(prng.below(limit))).join("");
}

function value(): DumpedValue {
  const count = 1 + prng.below([8, 8, 200, 2000][prng.below(prng.below(20) === 0 ? 4 : 2)]);
  const names = [...new Set(Array.from({ length: count }, word))];
  switch (prng.below(6)) {
    case 0:
      return { type: "list", items: Array.from({ length: count }, word) };
    case 1:
      return { type: "set", items: names };
    case 2:
      return { type: "set", items: [...new Set(names.map((_, i) => String(i * prng.below(1e6))))] };
    case 3: {
      const score = () => [prng.below(10), -prng.next(), 1e300, Infinity, -0][prng.below(5)];
      return { type: "zset", members: names.map((name) => ({ name, score: score() })) };
    }
    case 4:
      return {
        type: "hash",
        fields: names.map((name) => ({ name, value: word(), expireAtMs: NO_EXPIRY })),
      };
    default:
      return { type: "string", value: word() };
  }
}

/** Makes a state.db of a file, and returns all its rows, or why there is none. */
async function rowsOf(
  file: Buffer,
  isPlain: boolean,
  pieceBytes: number,
  isLarge = false,
  isPacking = false,
) {
  const made = join(directory, "state.db");
  rmSync(made, { force: true });
  const target = { driver, disk: SYSTEM_DISK, statePath: made, take: () => Promise.resolve() };
  const loader = new DataLoader(target, isLarge, isPacking);
  const refused: string[] = [];
  const reader = new RdbFileReader({ plain: isPlain ? loader.plain : undefined });
  try {
    const add = (items: Iterable<RdbItem>) => {
      for (const item of items) {
        const why = item.kind === "key" ? loader.add(item) : item.kind;
        if (why !== undefined) refused.push(why);
      }
    };
    for (let at = 0; at < file.length; at += pieceBytes) {
      add(reader.pushBuffer(file.subarray(at, at + pieceBytes)));
    }
    add(reader.end());
    await loader.finish();
  } catch (error) {
    if (!(error instanceof RdbFileError)) throw error;
    return { failure: error.message };
  } finally {
    loader.abandon();
  }
  const taken = Object.values(loader.plainCounts).reduce((sum, count) => sum + count);
  const sql = driver.open(made, { synchronous: "normal" });
  const names = sql.prepare("SELECT name FROM sqlite_schema WHERE type = 'table'").all();
  const tables = names.map(({ name }) => String(name)).filter((name) => name !== "applied")
    .map((name) => [name, sql.prepare(`SELECT * FROM "${name}"`).all()]);
  expect(Object.values(sql.prepare("PRAGMA integrity_check").get()!)).toEqual(["ok"]);
  sql.close();
  rmSync(made);
  return { tables: unpacked(withoutTimes(Object.fromEntries(tables))), taken, refused };
}

/** The columns of the tables of elements behind the owner, and the one with the place. */
const COLUMNS = {
  hash: [["field", "n", "value", "expire_at_ms"], "n"],
  set: [["member", "n"], "n"],
  list: [["position", "value"], "position"],
  zset: [["member", "n", "score"], "n"],
} as const;

/** Has packed elements in the tables, sorted by owner and place; `packed`: how many were packed. */
function unpacked(tables: Record<string, Record<string, unknown>[]>) {
  let packed = 0;
  const elements = structuredClone({
    hash: tables.hash,
    set: tables.set,
    list: tables.list,
    zset: tables.zset,
  });
  const keys = tables.keys.map((row) => {
    const type = row.type as PackedType;
    const text = bytesFromSql(row.value as SqlValue);
    if (text === "" || !isPackedType(type)) return row;
    expect(row.value).toEqual(bytesToSql(text));
    const { size } = JSON.parse(String(row.details));
    for (const element of unpack(type, size, text)) {
      const values = element.map((value) => typeof value === "string" ? bytesToSql(value) : value);
      const columns = COLUMNS[type][0].map((name, at) => [name, values[at]]);
      elements[type].push({ owner: row.owner, ...Object.fromEntries(columns) });
    }
    packed += size;
    return { ...row, value: "" };
  });
  for (const [type, rows] of Object.entries(elements)) {
    const place = COLUMNS[type as PackedType][1];
    rows.sort((a, b) => Number(a.owner) - Number(b.owner) || Number(a[place]) - Number(b[place]));
  }
  return { ...tables, ...elements, keys, packed };
}

/** Times are stored with the offset of the wall clock, which is another at each load. */
const withoutTimes = (rows: Record<string, Record<string, unknown>[]>) => ({
  ...rows,
  keys: rows.keys.map(({ expire_at_ms, due_at_ms, ...rest }) => ({
    ...rest,
    expire: Math.floor(Number(expire_at_ms)),
    due: Math.floor(Number(due_at_ms)),
  })),
});

/** Writes most small collections as Redis does since 7.2: as listpacks. */
function writeCompactly(each: DumpedValue): Bytes {
  const pack = (form: number, items: readonly Bytes[]) =>
    String.fromCharCode(form) + writeString(writeListpack(items));
  const score = (value: number) => Number.isFinite(value) ? String(value) : "inf";
  const isSmall = prng.below(4) > 0;
  if (isSmall && each.type === "hash" && each.fields.length < 600) {
    return pack(16, each.fields.flatMap(({ name, value }) => [name, value]));
  }
  if (isSmall && each.type === "zset" && each.members.length < 600) {
    return pack(17, each.members.flatMap((member) => [member.name, score(member.score)]));
  }
  return isSmall && each.type === "set" ? pack(20, [...each.items]) : writeValue(each);
}

/** A file of keys with these values. */
function fileOf(values: readonly DumpedValue[]): Buffer {
  const writer = new RdbFileWriter();
  const header = writer.header({});
  const later = Date.now() + 1e9;
  const keys = values.map((each, i) =>
    writer.key(
      Math.floor(i / 300),
      `${i % 7 === 0 ? word() : ""}${i}`,
      withFooter(writeCompactly(each)),
      i % 5 === 0 ? later + i : undefined,
    )
  );
  return toBuffer(header + keys.join("") + writer.end());
}

test("keys as they stand in a file give the same rows as those that are decoded", async () => {
  const values = [...VALUES, ...Array.from({ length: 1000 }, value)];
  const file = fileOf(values);
  const plain = await rowsOf(file, true, 100_000);
  const decoded = await rowsOf(file, false, 70_000);
  expect(plain.tables).toEqual(decoded.tables);
  expect(decoded.taken).toBe(0);
  expect(plain.taken).toBeGreaterThan(0.9 * values.length);
  // With a thread for the elements, for which many are encoded here.
  expect(await rowsOf(file, true, 100_000, true)).toEqual(plain);
  expect((await rowsOf(file, false, 70_000, true)).tables).toEqual(plain.tables);
  expect(plain.tables?.packed).toBe(0);
  // With small collections in the rows of their keys.
  for (const [isPlain, isLarge] of [[true, false], [false, false], [true, true], [false, true]]) {
    const { tables } = await rowsOf(file, isPlain, 100_000, isLarge, true);
    expect(tables?.packed).toBeGreaterThan(3000);
    expect({ ...tables, packed: 0 }).toEqual(plain.tables as never);
  }
});

/** Keys whose values have 100 bytes, all with the same expiry. */
function smallKeys(count: number, nameOf: (i: number) => string): Buffer {
  const writer = new RdbFileWriter();
  const header = writer.header({});
  const later = Date.now() + 1e9;
  const keys = Array.from({ length: count }, (_, i) => {
    const items = ["item", String(i).padStart(91, "-")];
    const value: DumpedValue = i % 3 === 0
      ? { type: "string", value: items.join("") }
      : { type: i % 3 === 1 ? "set" : "list", items };
    return writer.key(i % 2000 < 1000 ? 0 : 3, nameOf(i), withFooter(writeValue(value)), later);
  });
  return toBuffer(header + keys.join("") + writer.end());
}

test("two threads share the keys of a file", async () => {
  const passed = spyOn(KeyFeed.prototype, "keys");
  try {
    const file = smallKeys(12_000, String);
    const alone = await rowsOf(file, true, 150_000, false, true);
    expect(alone.tables?.keys).toHaveLength(12_000);
    expect(passed).not.toHaveBeenCalled();
    expect(await rowsOf(file, true, 150_000, true, true)).toEqual(alone);
    expect(passed).toHaveBeenCalled();

    // The same name once in each part: the first bytes are read by the first thread.
    const twins = smallKeys(12_000, (i) => i === 4001 ? "1" : String(i));
    const told = { failure: "the file has two keys of the same name" };
    expect(await rowsOf(twins, true, 150_000, true, true)).toEqual(told);

    file[file.indexOf("--4001")]++;
    const damaged = await rowsOf(file, true, 150_000, true, true);
    expect(damaged.failure).toContain("checksum is wrong");
    expect(damaged).toEqual(await rowsOf(file, true, 150_000, false, true));
  } finally {
    passed.mockRestore();
  }
});

test("a thread without work, and one with little, leave a whole file", async () => {
  const text: DumpedValue = { type: "string", value: "x".repeat(700) };
  const set: DumpedValue = { type: "set", items: ["a", "b"] };
  // A run of pages has some 1280 rows.
  for (const count of [0, 1, 1250, 1265, 1270, 1275, 1280, 1285, 1290, 1301]) {
    const values = Array.from({ length: count }, () => text);
    const file = fileOf(count % 2 === 0 ? values : [...values, set]);
    expect(await rowsOf(file, true, 1e6, true)).toEqual(await rowsOf(file, true, 1e6));
  }
});

test("names that are sorted in many runs are all in their index", async () => {
  const count = 300_000;
  const writer = new RdbFileWriter();
  const header = writer.header({});
  const value = writeValue({ type: "string", value: "1" });
  // A checksum for each key would take most of the time.
  const entry = (name: string) => value[0] + writeString(name) + value.slice(1);
  for (const prefix of ["", "a".repeat(70)]) {
    const names = Array.from({ length: count }, (_, i) => `${prefix}${(i * 7919) % count}`);
    const file = toBuffer(header + "\xfe\0" + names.map(entry).join("") + "\xff" + "\0".repeat(8));
    const made = join(directory, "state.db");
    const take = () => Promise.resolve();
    const loader = new DataLoader({ driver, disk: SYSTEM_DISK, statePath: made, take }, true);
    const reader = new RdbFileReader({ plain: loader.plain });
    for (let at = 0; at < file.length; at += 2 ** 20) {
      expect([...reader.pushBuffer(file.subarray(at, at + 2 ** 20))]).toEqual([]);
    }
    await loader.finish();
    loader.abandon();
    const sql = driver.open(made, { synchronous: "normal" });
    expect(Object.values(sql.prepare("PRAGMA integrity_check").get()!)).toEqual(["ok"]);
    const found = sql.prepare("SELECT count(*) AS n FROM keys INDEXED BY keys_by_name").get();
    expect(found).toEqual({ n: count });
    sql.close();
    rmSync(made);
  }
});

test("damage that only the thread for the elements sees is told", async () => {
  const set: DumpedValue = { type: "set", items: ["first", "other"] };
  const file = fileOf([...Array.from({ length: 100 }, value), set]);
  file.fill(0, file.length - 8);
  file.write("first", file.lastIndexOf("other"));
  const told = { failure: expect.stringContaining("a collection has an element twice") };
  expect(await rowsOf(file, true, 1e6, true)).toEqual(told as never);
  expect(readdirSync(directory)).toEqual(["state.db"]);
});

test("damaged files give the same in both ways", async () => {
  for (let round = 0; round < ROUNDS; round++) {
    const file = fileOf(Array.from({ length: 12 }, value));
    // Without a checksum, damage has to be found in the data.
    file.fill(0, file.length - 8);
    for (let left = 1 + prng.below(4); left > 0; left--) {
      file[9 + prng.below(file.length - 17)] = prng.below(256);
    }
    const plain = await rowsOf(file, true, 1e6);
    const decoded = await rowsOf(file, false, 1e6);
    expect({ ...plain, taken: 0, round }).toEqual({ ...decoded, taken: 0, round });
    const packed = await rowsOf(file, true, 1e6, false, true);
    if (packed.tables !== undefined) packed.tables.packed = 0;
    expect({ ...packed, taken: 0, round }).toEqual({ ...decoded, taken: 0, round });
  }
});

test("an import whose data do not reach the disk fails", async () => {
  const syncAside = () => Promise.reject(new Error("the disk is broken"));
  const statePath = join(directory, "broken.db");
  const taken: unknown[] = [];
  const take = (state: unknown) => Promise.resolve(void taken.push(state));
  const loader = new DataLoader({
    driver,
    disk: { ...SYSTEM_DISK, syncAside },
    statePath,
    take,
  });
  const content = writeValue({ type: "string", value: "x".repeat(2 ** 20) });
  for (let i = 0; i < 20; i++) {
    const item = { kind: "key", db: 0, key: `${i}`, type: "string", content, version: 10 } as const;
    expect(loader.add(item)).toBeUndefined();
  }
  await expect(loader.finish()).rejects.toThrow("the disk is broken");
  loader.abandon();
  expect(taken).toEqual([]);
});
