import { expect, test } from "bun:test";
import { spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { testWith } from "../machine.ts";

const MAIN = fileURLToPath(new URL("../../cli/main.ts", import.meta.url).href);
const TOO_OLD = /^balsa: Node\.js [\d.]+ is too old: [^\n]*needs Node\.js 26[^\n]*$/;

/** Returns the output of main.ts when it runs as a script on an old Node.js; "" if it continues. */
async function said(versions: Record<string, string>, file: string, typescript?: string) {
  const lines: string[] = [];
  const exit = (code: number) => {
    throw new Error(`exit ${code}`);
  };
  const process = { versions, features: { typescript }, argv: ["node", file], exit };
  const emitWarning = () => {
    throw new Error("it goes on");
  };
  Object.defineProperty(process, "emitWarning", { get: emitWarning });
  const text = readFileSync(MAIN, "utf8").replace("void main();", "return main();");
  const run = new Function("globalThis", "console", text);
  const ended = run({ process }, { error: (line: string) => lines.push(line) });
  await expect(ended).rejects.toThrow(/exit 1|it goes on/);
  return lines.join("\n");
}

test("a Node.js that cannot read the source is reported in one line", async () => {
  for (const node of ["18.20.8", "20.20.2", "22.12.0"]) {
    expect(await said({ node }, "/balsa/cli/main.ts")).toMatch(TOO_OLD);
  }
  expect(await said({ node: "26.0.0" }, "/balsa/cli/main.ts", "strip")).toBe("");
  // The package contains JavaScript without types.
  expect(await said({ node: "22.14.0" }, "/bin/balsa")).toBe("");
  expect(await said({ node: "18.0.0", bun: "1.4.5" }, "/balsa/cli/main.ts")).toBe("");
  expect(await said({ node: "18.0.0", deno: "2.9.6" }, "/balsa/cli/main.ts")).toBe("");
});

testWith("node")("the node on the PATH runs the source, or says in one line what it needs", () => {
  const { status, stdout, stderr } = spawnSync("node", [MAIN, "version"], {
    encoding: "utf8",
  });
  if (status === 0) return expect([stdout, stderr]).toEqual([expect.stringMatching(/^balsa/), ""]);
  expect([stdout, stderr.trimEnd()]).toEqual(["", expect.stringMatching(TOO_OLD)]);
});
