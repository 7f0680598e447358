import { afterAll, expect } from "bun:test";
import { Buffer } from "node:buffer";
import { closeSync, openSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { CachedReads } from "../../src/runtime/file_reads.ts";
import { testWhere } from "../machine.ts";
import { cleanupAll, scratchDirectory } from "../system/harness.ts";

afterAll(cleanupAll);

testWhere(process.platform === "linux", "Linux")("whole blocks come from the file cache", () => {
  const path = join(scratchDirectory(), "file");
  writeFileSync(path, "abcdefghij");
  const fd = openSync(path, "r");
  const reads = new CachedReads(4);
  expect(Buffer.from(reads.read(fd, 4)!).toString()).toBe("efgh");
  expect(reads.read(fd, 8)).toBeUndefined();
  expect(reads.read(-1, 0)).toBeUndefined();
  reads.close();
  closeSync(fd);
});
