import { expect, test } from "bun:test";
import { rebuild } from "../../../src/commands/keys/rebuild.ts";
import { readValue } from "../../../src/commands/rdb/read.ts";
import { SINCE } from "../../../src/state_versions.ts";
import { SAMPLES } from "../../system/commands/type_samples.ts";
import { storedRunners } from "../typed_runner.ts";

const open = storedRunners();

test.each(Object.entries(SAMPLES))("a %s in parts has the same dump", (type, { write }) => {
  const { ask } = open();
  for (const request of write("k", 60)) ask(request);
  if (type === "stream") ask("XNACK k g FAIL IDS 3 9-0 2-0 30-0");
  const dump = ask("DUMP k") as string;
  const requests = [...rebuild("k", readValue(dump.slice(0, -10))!, 600)];
  const run = (some: typeof requests) => {
    ask("DEL k");
    return some.map(ask).filter((reply) => /^(ERR|WRONGTYPE)/.test(`${reply}`));
  };
  ask(["RESTORE", "k", 0, dump, "REPLACE"]);
  const expected = [ask("DUMP k"), ask("MEMORY USAGE k SAMPLES 0")];
  expect(run(requests)).toEqual([]);
  expect([ask("DUMP k"), ask("MEMORY USAGE k SAMPLES 0")]).toEqual(expected);

  // No damaged or repeated part may throw, or leave a value that cannot be read.
  const at = requests.findIndex(([name]) => name === "RESTOREPART");
  const data = requests[at]?.[2] ?? "";
  for (let byte = 0; byte < Math.min(data.length, 40); byte++) {
    const damaged = data.slice(0, byte) + (byte % 2 ? "\xff" : "\x3f") + data.slice(byte + 1);
    run([...requests.slice(0, at), ["RESTOREPART", "k", damaged], requests[at], requests[at]]);
    expect(readValue((ask("DUMP k") as string).slice(0, -10))?.type).toBe(type as never);
  }
});

test("the last index of an array survives, and is a big number in RESP3", () => {
  const { ask, raw, runner } = open();
  for (const line of ["ARSET k 0 a", "ARSEEK k 9223372036854775808"]) ask(line);
  expect(raw("ARINSERT k b", 3)).toBe("(9223372036854775808\r\n");
  const requests = [...rebuild("k", readValue((ask("DUMP k") as string).slice(0, -10))!, 600)];
  for (const request of [["DEL", "k"], ...requests]) ask(request);
  expect(raw("ARNEXT k", 3)).toBe("(9223372036854775809\r\n");
  runner.context.version = SINCE.bigArrayIndexes - 1;
  expect(raw("ARLEN k", 3)).toBe(raw("ARLEN k", 2));
});
