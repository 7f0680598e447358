import { expect, test } from "bun:test";
import { Arguments } from "../../src/commands/search/arguments.ts";
import { writeDocument, writeHead } from "../../src/commands/search/index/entries.ts";
import { PROGRESS } from "../../src/commands/search/index/layout.ts";
import { parseDefinition } from "../../src/commands/search/index/parse_schema.ts";
import { SearchIndex } from "../../src/commands/search/index/search_index.ts";
import { STATE_VERSION_NEWEST } from "../../src/state_versions.ts";
import { storedRunners } from "./typed_runner.ts";

const open = storedRunners();

test.each([1, 5])("an index of 0.9.0 with the weight %d gets weighted lengths", (weight) => {
  const { ask, ops } = open();
  ask(["HSET", "k", "t", "salt corn"]);
  const schema = new Arguments(`SCHEMA t TEXT WEIGHT ${weight}`.split(" "));
  const definition = parseDefinition(0, "idx", schema, STATE_VERSION_NEWEST);
  const tree = ops.indexes.create("idx");
  const old = SearchIndex.define(ops, tree, definition, {});
  old.scanSome();
  const id = ops.indexes.idOf(0, "k");
  writeDocument(tree, id, { ...old.document(id)!, length: 2 });
  writeHead(tree, PROGRESS, { ...old.progress, words: 2, hasWeightedLengths: undefined });

  const index = new SearchIndex(ops, tree);
  expect(index.isScanning).toBe(weight > 1);
  while (index.isScanning) index.scanSome();
  expect(index.progress).toMatchObject({ documents: 1, words: 2 * weight });
  index.saveProgress();
  expect(new SearchIndex(ops, tree).isScanning).toBe(false);
});
