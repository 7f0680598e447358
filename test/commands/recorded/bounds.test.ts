import { expect, test } from "bun:test";
import { LocalRunner } from "../local_runner.ts";

/** A runner with three entries in each of two streams, which take 31 bytes each in a reply. */
function withStreams(): (line: string) => string {
  const runner = new LocalRunner(1_800_000_000_000);
  const run = (line: string) => runner.exec(line.split(" "), 2);
  for (const key of ["s", "t"]) for (const id of [1, 2, 3]) run(`XADD ${key} ${id}-0 f v`);
  return run;
}

/** The streams and ids of a reply, as "s 1 2, t 1". */
function idsOf(reply: string): string {
  if (!reply.startsWith("*")) return reply.trimEnd();
  return reply.split(/\r\n\$1\r\n(?=[st]\r\n)/).slice(1)
    .map((part) => [part[0], ...part.matchAll(/(\d)-0\r/g)].map((at) => at[1] ?? at).join(" "))
    .join(", ");
}

/** Redis 8.8 does not have these options: replies by the documentation and tests of 8.10. */
const READS: readonly (readonly [string, string])[] = [
  ["XREAD MAXCOUNT 2 STREAMS s t 0 0", "s 1 2"],
  ["XREAD MAXCOUNT 4 STREAMS s t 0 0", "s 1 2 3, t 1"],
  ["XREAD COUNT 1 MAXCOUNT 2 STREAMS s t 0 0", "s 1, t 1"],
  ["XREAD COUNT 2 MAXCOUNT 3 STREAMS s t 0 0", "s 1 2, t 1"],
  ["XREAD COUNT 0 MAXCOUNT 5 STREAMS s t 0 0", "s 1 2 3, t 1 2"],
  ["XREAD MAXSIZE 1 STREAMS s 0", "s 1"],
  ["XREAD MAXSIZE 42 STREAMS s 0", "s 1"],
  ["XREAD MAXSIZE 43 STREAMS s 0", "s 1 2"],
  ["XREAD COUNT 1 MAXSIZE 46 STREAMS s t 0 0", "s 1"],
  ["XREAD COUNT 1 MAXSIZE 47 STREAMS s t 0 0", "s 1"],
  ["XREAD COUNT 1 MAXSIZE 58 STREAMS s t 0 0", "s 1, t 1"],
  ["XREAD MAXSIZE 1 STREAMS none t 0 0", "t 1"],
  ["XREAD MAXSIZE 100000 MAXCOUNT 5 STREAMS s t 0 0", "s 1 2 3, t 1 2"],
  ["XREAD MAXCOUNT 0 STREAMS s 0", "-ERR MAXCOUNT must be a positive integer"],
  ["XREAD MAXSIZE -5 STREAMS s 0", "-ERR MAXSIZE must be a positive integer"],
  ["XREAD MAXSIZE x STREAMS s 0", "-ERR value is not an integer or out of range"],
  ["XREAD MAXCOUNT STREAMS s 0", "-ERR value is not an integer or out of range"],
  [
    "XREAD COUNT 5 MAXCOUNT 2 STREAMS s 0",
    "-ERR MAXCOUNT must be greater than or equal to COUNT",
  ],
];

test("XREAD takes bounds for all streams together", () => {
  const run = withStreams();
  expect(READS.map(([line]) => [line, idsOf(run(line))])).toEqual(READS.map((row) => [...row]));
});

test("XREADGROUP delivers no entry beyond its bounds", () => {
  const run = withStreams();
  for (const key of ["s", "t"]) run(`XGROUP CREATE ${key} g 0`);
  const read = (options: string, ids = "> >") =>
    idsOf(run(`XREADGROUP GROUP g c ${options} STREAMS s t ${ids}`));
  expect(read("MAXSIZE 1")).toBe("s 1");
  expect(run("XPENDING s g")).toStartWith("*4\r\n:1\r\n");
  expect(run("XPENDING t g")).toStartWith("*4\r\n:0\r\n");
  expect(run("XINFO CONSUMERS t g")).toBe("*0\r\n");
  expect(read("MAXCOUNT 3")).toBe("s 2 3, t 1");
  expect(read("MAXCOUNT 2", "0 0")).toBe("s 1 2");
  expect(read("MAXCOUNT 9 CLAIM 0")).toBe("s 1 2 3, t 1 2 3");
  run("XNACK s g FAIL IDS 2 3-0 1-0");
  expect(read("MAXCOUNT 1 CLAIM 100000")).toBe("s 3");
  expect(read("MAXCOUNT 9 CLAIM 100000")).toBe("s 1");
});
