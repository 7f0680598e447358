import { expect, test } from "bun:test";
import { type FlagTable, parseCommandLine } from "../../cli/flags.ts";
import { PROXY_FLAGS } from "../../cli/proxy/proxy.ts";
import { SERVE_FLAGS } from "../../cli/serve/flags.ts";

function parse<T extends FlagTable>(table: T, line: string, environment = {}) {
  const warnings: string[] = [];
  const warn = (text: string) => warnings.push(text);
  return {
    ...parseCommandLine(table, { args: line.split(" "), environment, warn }).settings,
    warnings,
  };
}

test("repeated lists of addresses add up", () => {
  expect(parse(PROXY_FLAGS, "--nodes a:1,b:2 --nodes c:3")).toMatchObject({
    nodes: ["a:1", "b:2", "c:3"],
    warnings: [],
  });
  expect(parse(SERVE_FLAGS, "--join a:1 --join b:2")).toMatchObject({ join: ["a:1", "b:2"] });
});

test("a value that another one replaces is reported, but not shown", () => {
  const environment = { BALSA_HOST: "127.0.0.1", BALSA_BIND: "::1" };
  const line = "--port 1 --port 2 --data d --data d --password one --requirepass two";
  const { port, warnings } = parse(SERVE_FLAGS, line, environment);
  expect([port, ...warnings.sort()]).toEqual([
    2,
    "--port is given more than once: only the last value counts",
    "--requirepass is ignored: --password is the same setting",
    "BALSA_BIND is ignored: BALSA_HOST is the same setting",
  ]);
});
