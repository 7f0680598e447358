import { expect, test } from "bun:test";
import type { DumpedValue } from "../../../src/commands/rdb/value.ts";
import { readValue } from "../../../src/commands/rdb/read.ts";
import { writeValue } from "../../../src/commands/rdb/write.ts";
import { WorkMeter } from "../../../src/storage/meters/work_meter.ts";

const items = Array.from({ length: 20_000 }, (_, at) => `element:${at}`);
const fieldsUntil = (expireAtMs: number) => items.map((name) => ({ name, value: "v", expireAtMs }));

const VALUES: readonly DumpedValue[] = [
  { type: "list", items },
  { type: "set", items },
  { type: "hash", fields: fieldsUntil(Infinity) },
  { type: "hash", fields: fieldsUntil(2e12) },
];

// Other nodes hear meanwhile that this one lives.
test.each([...VALUES])("writing a large $type reports its work on the way", (value) => {
  const work = new WorkMeter(1000);
  let told = 0;
  work.listener = () => told++;
  expect(readValue(writeValue(value, work))).toEqual(value);
  expect(told).toBeGreaterThan(10);
});
