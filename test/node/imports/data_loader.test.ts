import { afterAll, expect, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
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
import { DataContext } from "../../../src/commands/data_context.ts";
import { valueOf } from "../../../src/commands/keys/dump.ts";
import { SqlRedisOperations } from "../../../src/storage/keys/sql_operations.ts";
import { storedTrees } from "../../../src/simulator/stored_trees.ts";
import { SYSTEM_DISK } from "../../../src/storage/disk.ts";
import { NO_EXPIRY } from "../../../src/storage/redis_operations.ts";
import { loadSqlite } from "../../../src/storage/sqlite/load.ts";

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

/**
 * Makes a state.db of a file, and returns its values in the order of the keys, or why there is
 * none.
 */
async function load(file: Buffer, pieceBytes: number, wholeBytesMax?: number) {
  const statePath = join(directory, "state.db");
  rmSync(statePath, { force: true });
  const loader = new DataLoader({
    driver,
    disk: SYSTEM_DISK,
    statePath,
    install: () => Promise.resolve(),
  });
  const refused = new Set<string>();
  const reader = new RdbFileReader({ wholeBytesMax });
  try {
    const add = (items: Iterable<RdbItem>) => {
      for (const item of items) {
        if (item.kind === "key" && loader.add(item) !== undefined) refused.add(item.key);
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
    loader.close();
  }
  const sql = driver.open(statePath, { synchronous: "normal" });
  storedTrees((text) => sql.prepare(text).all());
  const ops = new SqlRedisOperations(sql, { cacheBytes: 1e9, now: () => 0 });
  const context = new DataContext(ops, prng);
  const keys = [];
  for (context.db = 0; context.db < 16; context.db++) {
    for (const key of ops.keys(context.db)) {
      const record = ops.find(context.db, key)!;
      keys.push({
        key,
        expires: record.expireAtMs !== NO_EXPIRY,
        value: sorted(valueOf(context, key, record)),
      });
    }
  }
  await ops.close();
  return { keys, refused };
}

/** A value in a form that does not depend on the order of its elements. */
function sorted(each: DumpedValue): unknown {
  if (each.type === "set") return each.items.toSorted();
  if (each.type === "hash") {
    return each.fields.map(({ name, value }) => [name, value].join()).sort();
  }
  if (each.type === "zset") return each.members.map(({ name, score }) => `${name} ${score}`).sort();
  return each;
}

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

test("a file gives its values, whether large collections come whole or in parts", async () => {
  const values = Array.from({ length: 700 }, value);
  const names = Array.from({ length: 5000 }, (_, at) => `name:${at}`);
  values[0] = { type: "list", items: names };
  values[1] = { type: "zset", members: names.map((name, score) => ({ name, score })) };
  values[5] = {
    type: "hash",
    fields: names.map((name) => ({ name, value: name, expireAtMs: NO_EXPIRY })),
  };
  const file = fileOf(values);
  for (const [pieceBytes, wholeBytesMax] of [[1e9, undefined], [997, 20_000]]) {
    const { keys, refused } = await load(file, pieceBytes!, wholeBytesMax);
    expect(refused?.size).toBe(0);
    expect(keys?.map(({ value }) => value)).toEqual(values.map(sorted));
    expect(keys?.map(({ expires }) => expires)).toEqual(values.map((_, at) => at % 5 === 0));
  }
});

test("a file with two keys of the same name is refused", async () => {
  const writer = new RdbFileWriter();
  const payload = withFooter(writeValue({ type: "set", items: ["a"] }));
  const file = writer.header({}) + writer.key(0, "k", payload, undefined) +
    writer.key(0, "k", payload, undefined) + writer.end();
  expect(await load(toBuffer(file), 1e6)).toEqual({
    failure: "the file has two keys of the same name",
  });
});

test("a damaged file is refused, or leaves out damaged keys as a whole", async () => {
  for (let round = 0; round < ROUNDS; round++) {
    const file = fileOf(Array.from({ length: 12 }, value));
    // Without a checksum, damage has to be found in the data.
    file.fill(0, file.length - 8);
    for (let left = 1 + prng.below(4); left > 0; left--) {
      file[9 + prng.below(file.length - 17)] = prng.below(256);
    }
    const { failure, keys, refused } = await load(file, 1e6, 500);
    if (failure !== undefined) expect(failure).toMatch(/^the file/);
    else expect(keys.filter(({ key }) => refused.has(key))).toEqual([]);
  }
});
