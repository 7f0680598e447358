import { readValue } from "../../../src/commands/rdb/read.ts";
import type { DumpedValue } from "../../../src/commands/rdb/value.ts";
import { NO_EXPIRY } from "../../../src/storage/redis_operations.ts";

const words = Array.from({ length: 300 }, (_, i) => `word ${i}`);
const field = (name: string) => ({ name, value: `value of ${name}`, expireAtMs: NO_EXPIRY });

/** Of Redis 8.8: a stream with entries that XNACK released and ids of producers. */
export const STREAM_DUMP = atob(
  "GwEQAAABoqRTF0wAAAAAAAAAAMMqMxEzAAAAFAADAQABAQGBZgIAAQIgCgUAAYF2AgQgCgAO4AEKACqgCgEB/wOB" +
    "AAABoqRTF3YAgQAAAaKkUxdMAAAAAwEBZ4EAAAGipFMXWgACAgAAAaKkUxdMAAAAAAAAAAAAAAAAAAAAAAEAAAGi" +
    "pFMXWgAAAAAAAAAAjhdTpKIBAAABAQFjjhdTpKIBAACOF1OkogEAAAEAAAGipFMXWgAAAAAAAAAAAQAAAaKkUxdM" +
    "AAAAAAAAAABAZEBkAgFwAsABgQAAAaKkUxdMAMACgQAAAaKkUxdaAAFxARBulXKe5yfwgUrt/7pVcwB5gQAAAaKk" +
    "Uxd2AAMBDgCAtL3/YUsWNA==",
);

/** A value in each form that is written. */
export const VALUES: readonly DumpedValue[] = [
  { type: "string", value: "" },
  { type: "string", value: "-70000" },
  { type: "string", value: "x".repeat(20_000) },
  { type: "list", items: ["a", "1"] },
  { type: "list", items: [...words, "y".repeat(10_000)] },
  { type: "set", items: ["1", "2", "300"] },
  { type: "set", items: words },
  { type: "zset", members: [{ name: "a", score: -1.5 }, { name: "b", score: Infinity }] },
  { type: "zset", members: words.map((name, score) => ({ name, score })) },
  { type: "hash", fields: [field("a")] },
  { type: "hash", fields: words.map(field) },
  { type: "hash", fields: [{ ...field("a"), expireAtMs: 2e12 }, field("b")] },
  { type: "ReJSON-RL", contents: [1, 1.5, null, "\xc3\xa9", ["x".repeat(100)]] },
  readValue(STREAM_DUMP)!,
];
