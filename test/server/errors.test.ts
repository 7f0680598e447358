import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { REPLY_LOST } from "../../src/server/writes/undo.ts";

const ROOT = fileURLToPath(new URL("../..", import.meta.url).href);
const ERROR_CODE = /new (?:ErrorReply\(|HttpProblem\(\s*\d+,)\s*(?:oneLine\()?["`]([A-Z]{3,}) /g;

test("the manual lists each error code of the server", () => {
  const paths = [...new Bun.Glob("src/**/*.ts").scanSync(ROOT)];
  const codes = new Set(
    paths.flatMap((path) =>
      [...readFileSync(ROOT + path, "utf8").matchAll(ERROR_CODE)].map((match) => match[1])
    ),
  );
  expect(codes).toContain("CLUSTERDOWN");
  const manual = readFileSync(`${ROOT}docs/errors.md`, "utf8");
  expect([...codes].filter((code) => !manual.includes(`\`${code}\``))).toEqual([]);
});

test("a command that was applied at its last attempt is not reported as failed", () => {
  expect(REPLY_LOST.text).toStartWith("UNKNOWN ");
});
