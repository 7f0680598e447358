import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { STATE_VERSION_NEWEST } from "../../src/state_versions.ts";
import { ROOT } from "../system/harness.ts";
import { LAST_RELEASE, RELEASES } from "./table.ts";

test("each earlier release of the changelog has a row in table.ts", () => {
  const headings = readFileSync(join(ROOT, "CHANGELOG.md"), "utf8").match(/(?<=^## )\d\S+/gm)!;
  expect(RELEASES.map(({ name }) => name)).toEqual(headings.slice(1).reverse());
});

test("only the newest version of the state machine may lack a release", () => {
  expect(STATE_VERSION_NEWEST - LAST_RELEASE.stateVersion).toBeOneOf([0, 1]);
});
