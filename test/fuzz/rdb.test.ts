import { expect, test } from "bun:test";
import * as fc from "fast-check";
import { fromUint8Array, toBuffer } from "../../src/base/bytes.ts";
import { RdbFileError, RdbFileReader } from "../../src/commands/rdb/file_reader.ts";
import { RdbFileWriter } from "../../src/commands/rdb/file_writer.ts";
import { withFooter } from "../../src/commands/rdb/footer.ts";
import { readValue } from "../../src/commands/rdb/read.ts";
import { writeValue } from "../../src/commands/rdb/write.ts";
import { VALUES } from "../commands/rdb/values.ts";
import { anyBytes, chunked, damaged, holds, throwsOnly } from "./fuzz.ts";

const writer = new RdbFileWriter();
const file = toBuffer(
  writer.header({ "redis-ver": "7.0.15" }) +
    VALUES.map((value, i) => writer.key(i % 3, `k${i}`, withFooter(writeValue(value)), i)).join(
      "",
    ) +
    writer.end(),
);

test("a damaged RDB file ends with an error, and its values can be tried", async () => {
  const files = fc.oneof(
    damaged(file),
    damaged(file.subarray(0, 200)),
    anyBytes().map((bytes) => Buffer.concat([toBuffer("REDIS0012"), bytes])),
  );
  await holds(chunked(files), (chunks) => {
    const reader = new RdbFileReader();
    let items = 0;
    throwsOnly([RdbFileError], () => {
      for (const chunk of chunks) {
        for (const item of reader.push(fromUint8Array(chunk))) {
          items++;
          if (item.kind === "key") readValue(item.content);
        }
      }
      items += [...reader.end()].length;
    });
    // Nothing is made up: each item takes two bytes at least.
    expect(items).toBeLessThanOrEqual(chunks.reduce((sum, { length }) => sum + length, 0) / 2);
  });
});
