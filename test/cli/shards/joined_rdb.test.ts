import { expect, test } from "bun:test";
import { JoinedRdb } from "../../../cli/shards/joined_rdb.ts";
import { fromUint8Array, toBuffer } from "../../../src/base/bytes.ts";
import { RdbFileReader } from "../../../src/commands/rdb/file_reader.ts";
import { RdbFileWriter } from "../../../src/commands/rdb/file_writer.ts";
import { withFooter } from "../../../src/commands/rdb/footer.ts";

function part(library: string, keys: readonly string[]): string {
  const writer = new RdbFileWriter();
  return writer.header({ ctime: "1" }) + writer.functions(withFooter(`\xf5\x01${library}`)) +
    keys.map((key, db) => writer.key(db, key, withFooter("\0\x05value"))).join("") + writer.end();
}

async function join(parts: readonly string[]): Promise<{ items: string[]; lacks: boolean }> {
  let file = "";
  const joined = new JoinedRdb({
    write: (bytes) => Promise.resolve(void (file += fromUint8Array(bytes))),
  });
  for (const each of parts) {
    for (const byte of each) await joined.write(toBuffer(byte));
    joined.endPart();
  }
  await joined.end();
  const reader = new RdbFileReader();
  const items = [...reader.push(file), ...reader.end()].map((item) =>
    item.kind === "key" ? item.db + item.key : item.kind
  );
  return { items, lacks: joined.omitsLibraries };
}

test("JoinedRdb writes one header and all keys, from chunks of any size", async () => {
  expect(await join([part("f", ["a", "b"]), part("f", []), part("f", ["c"])]))
    .toEqual({ items: ["aux", "function", "0a", "1b", "0c"], lacks: false });
});

test("JoinedRdb notices different functions, and a damaged part", async () => {
  expect((await join([part("f", []), part("g", [])])).lacks).toBe(true);
  await expect(join([part("f", ["a"]).replace("value", "vague")])).rejects.toThrow("damaged");
});
