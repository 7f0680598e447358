// With `--preload ./test/aged.ts`, all data look years old: the ids of keys are far apart, and ids
// and versions pass 2^32. Servers inherit that if they run on Bun from the source.
import process from "node:process";
import { EMPTY_DATABASE, StateTables } from "../src/storage/flush/tables.ts";
import { CreatedKeys } from "../src/storage/keys/created_keys.ts";

const START = 2 ** 32 - 1000;
/** The short-lived keys that seem to come before each key. */
const GAP = 63;

Object.assign(EMPTY_DATABASE, { lastId: START });

const { add } = CreatedKeys.prototype;
CreatedKeys.prototype.add = function (name, hash): number {
  for (let unused = 0; unused < GAP; unused++) add.call(this, "\0unused", 0);
  return add.call(this, name, hash);
};

const { applied } = StateTables.prototype;
StateTables.prototype.applied = function (): ReturnType<typeof applied> {
  const stored = applied.call(this);
  return { ...stored, version: stored.version || START };
};

process.env.BUN_OPTIONS = `--preload=${import.meta.filename}`;
