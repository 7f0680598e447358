import { expect, test } from "bun:test";
import { nodeVersionProblem } from "../../src/runtime/node_version.ts";

test("nodeVersionProblem refuses Node.js before 22.14, and nothing else", () => {
  for (const [node, napi] of [["18.20.8", "9"], ["20.20.2", "9"], ["22.0.0", "9"]]) {
    expect(nodeVersionProblem({ node, napi })).toBe(
      `Node.js ${node} is too old: Balsa needs Node.js 22.23, 24.15 or newer, Bun or Deno ` +
        "(from 22.14 on, Node.js also works with the package better-sqlite3)",
    );
  }
  expect(nodeVersionProblem({ node: "22.14.0", napi: "10" })).toBeUndefined();
  expect(nodeVersionProblem({ node: "24.0.0", napi: "10" })).toBeUndefined();
  expect(nodeVersionProblem({ node: "18.0.0", napi: "8", bun: "1.4.5" })).toBeUndefined();
  expect(nodeVersionProblem({ node: "18.0.0", deno: "2.9.6" })).toBeUndefined();
});
