import { expect, test } from "bun:test";
import { repositoryFiles } from "../repository.ts";
import { affectedBy, AREAS, NEW_SEEDS, RELEASE_CHECK } from "./areas.ts";
import { filesOf, isIn } from "./tiers.ts";

const LONG = [...filesOf("long"), NEW_SEEDS, RELEASE_CHECK];
const affected = (...changed) => affectedBy(changed, LONG);

test("each pattern of the table matches a file", () => {
  const unmatched = (patterns, files) =>
    patterns.filter((pattern) => !files.some((file) => isIn([pattern], file)));
  expect(unmatched(AREAS.map(([source]) => source), repositoryFiles())).toEqual([]);
  expect(unmatched(AREAS.flatMap(([, tests]) => tests), LONG)).toEqual([]);
});

test("a change selects the tests of its area", () => {
  const ofProxy = affected("src/proxy/relay.ts");
  expect(ofProxy).toContain("test/system/proxy/failover.test.ts");
  expect(ofProxy).toContain(NEW_SEEDS);
  expect(ofProxy).not.toContain("test/system/memory/lua.test.ts");
  expect(affected("src/proxy/README.md")).toEqual([]);
});

test("a file without an area selects everything", () => {
  expect(affected("src/base/clock.ts")).toEqual(LONG);
  expect(affected("src/new_folder/file.ts")).toEqual(LONG);
});

test("a test selects itself, and a helper the tests that use it", () => {
  const file = "test/system/memory/lua.test.ts";
  expect(affected(file)).toEqual([file]);
  expect(affected("test/system/cluster/cluster.ts")).toContain("test/released/upgrade.test.ts");
  expect(affected("test/model/protocol.pml")).toEqual(["test/model/model.test.ts"]);
});
