import { expect, test } from "bun:test";
import { nodeVersionProblem } from "../../src/runtime/node_version.ts";

test("nodeVersionProblem refuses Node.js before 26, and nothing else", () => {
  for (const node of ["18.20.8", "22.23.0", "24.15.0"]) {
    expect(nodeVersionProblem({ node })).toBe(
      `Node.js ${node} is too old: Balsa needs Node.js 26 or newer, Bun or Deno`,
    );
  }
  expect(nodeVersionProblem({ node: "26.0.0" })).toBeUndefined();
  expect(nodeVersionProblem({ node: "18.0.0", bun: "1.4.5" })).toBeUndefined();
  expect(nodeVersionProblem({ node: "18.0.0", deno: "2.9.6" })).toBeUndefined();
});
