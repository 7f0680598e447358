import { afterAll, expect, test } from "bun:test";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { parseCommandLine } from "../../../cli/flags.ts";
import { SERVE_FLAGS } from "../../../cli/serve/flags.ts";
import { redisArguments } from "../../../cli/serve/redis_arguments.ts";
import { cleanupAll, scratchDirectory } from "../../system/harness.ts";

afterAll(cleanupAll);

const FOLDER = scratchDirectory();
writeFileSync(join(FOLDER, "a.conf"), 'port 1\r\nrequirepass "a b"\r\nalways-master yes\r\n');
writeFileSync(join(FOLDER, "b.conf"), "port 2\n");
writeFileSync(join(FOLDER, "wrong"), "\nprot 2\n");

function settingsOf(line: string): object {
  const words = line.split(" ").map((word) => word.replace("DIR", FOLDER));
  return parseCommandLine(SERVE_FLAGS, { args: redisArguments(words, true).args }).settings;
}

test.each([
  ["--include DIR/a.conf --include DIR/b.conf", 2],
  ["--include DIR/b.conf --include=DIR/a.conf", 1],
  ["--include DIR/*.conf", 2],
  ["--port 3 --requirepass x --include DIR/a.conf", 1],
  ["--include DIR/a.conf --port 3", 3],
])("the last setting counts: %s", (line, port) => {
  expect(settingsOf(line)).toMatchObject({ port, password: "a b", "always-master": true });
});

test.each([
  ["--include", "takes one file"],
  ["--include DIR/missing", "--include: cannot read"],
  ["--include DIR/wrong", 'line 2: unknown directive "prot"'],
])("%s is refused", (line, message) => expect(() => settingsOf(line)).toThrow(message));
