import { expect, test } from "bun:test";
import { Prng } from "../../src/base/prng.ts";
import { encodeReply, type Protocol } from "../../src/resp/encoder.ts";
import {
  AnnouncedReply,
  BooleanReply,
  DoubleReply,
  KeyedReply,
  MapReply,
  NIL_ARRAY,
  OK,
  PairsReply,
  PushReply,
  type Reply,
  SequenceReply,
  SetReply,
  TransactionReply,
  VerbatimReply,
} from "../../src/resp/reply.ts";
import {
  encodedBytes,
  measureInSlices,
  memoryBytes,
  ReplySlices,
} from "../../src/resp/reply_slices.ts";

const LEAVES: readonly Reply[] = [
  "",
  "word",
  "\r\n",
  "x".repeat(20_000),
  7,
  9223372036854775807n,
  null,
  OK,
  NIL_ARRAY,
  new DoubleReply("1.5"),
  new BooleanReply(true),
  new VerbatimReply("txt", "text"),
];

function randomReply(prng: Prng, depth: number): Reply {
  if (depth === 0 || prng.below(4) === 0) return LEAVES[prng.below(LEAVES.length)];
  const items = Array.from({ length: prng.below(12) }, () => randomReply(prng, depth - 1));
  const pairs = items.map((item, i) => [String(i), item] as const);
  switch (prng.below(9)) {
    case 0:
      return new MapReply(pairs);
    case 1:
      return new SetReply(items);
    case 2:
      return new PairsReply(pairs);
    case 3:
      return new KeyedReply(pairs);
    case 4:
      return new TransactionReply(items, [], items.map(() => prng.below(2) === 0 ? 2 : 3));
    case 5:
      return new AnnouncedReply(new MapReply([["a", 1]]), items);
    case 6:
      return new AnnouncedReply(new PushReply(["m"]), items);
    case 7:
      return new SequenceReply([1, ...items]);
    default:
      return items;
  }
}

function joined(reply: Reply, protocol: Protocol, bytes: number): string {
  const slices = new ReplySlices(reply, protocol);
  const parts: string[] = [];
  for (let part = slices.next(bytes); part !== ""; part = slices.next(bytes)) parts.push(part);
  return parts.join("");
}

test("ReplySlices gives the bytes of encodeReply, and encodedBytes their number", () => {
  const prng = new Prng(7);
  for (let round = 0; round < 400; round++) {
    const reply = randomReply(prng, 4);
    for (const protocol of [2, 3] as const) {
      const whole = encodeReply(reply, protocol);
      expect(joined(reply, protocol, 1 + prng.below(50_000)) === whole).toBeTrue();
      expect(encodedBytes(reply, protocol)).toBe(whole.length);
    }
  }
});

test("encodeReply abandons a reply above the limit, however it is nested", () => {
  const long = "x".repeat(1000);
  const tens = Array.from({ length: 10 }, () => "0123456789");
  for (const reply of [long, [long], [1, [2, [long]]], new SetReply([long]), tens, [tens, 1]]) {
    for (const protocol of [2, 3] as const) {
      expect(encodeReply(reply, protocol, 99)).toBe("");
      expect(encodeReply(reply, protocol, 1200)).toBe(encodeReply(reply, protocol));
    }
  }
  expect(encodeReply(new MapReply([["a", long]]), 3, 99)).toBe("");
});

test("ReplySlices writes a reply above the maximum length of a string", () => {
  const megabyte = "v".repeat(1024 * 1024);
  const reply = Array.from({ length: 5000 }, () => megabyte);
  const slices = new ReplySlices(reply, 2);
  let bytes = 0;
  for (let part = slices.next(1 << 20); part !== ""; part = slices.next(1 << 20)) {
    expect(part.length).toBeLessThan((1 << 20) + 100);
    bytes += part.length;
  }
  expect(bytes).toBe(encodedBytes(reply, 2));
  expect(bytes).toBeGreaterThan(5000 * megabyte.length);
});

test("memoryBytes counts the real size of many short strings", () => {
  const strings = Array.from({ length: 1000 }, (_, i) => String(i % 10));
  expect(memoryBytes(strings)).toBe(8 + 1000 * 57);
  expect(memoryBytes(new MapReply([["a", [1, null]], ["b", strings]]))).toBe(57_154);
});

test("encodedBytes stops counting only beyond its limit", () => {
  const prng = new Prng(2);
  for (let round = 0; round < 300; round++) {
    const reply = randomReply(prng, 3);
    const bytes = encodedBytes(reply, 2);
    const bytesMax = prng.below(bytes);
    expect(encodedBytes(reply, 2, bytes)).toBe(bytes);
    expect(encodedBytes(reply, 2, bytesMax)).toBeGreaterThan(bytesMax);
  }
  expect(encodedBytes(Array(1000).fill("word"), 2, 100)).toBeLessThan(120);
});

test("measured pauses between items, and its reply has the same bytes", () => {
  const prng = new Prng(3);
  for (let round = 0; round < 200; round++) {
    const reply = [1, randomReply(prng, 3)];
    const protocol = round % 2 === 0 ? 2 : 3;
    const task = measureInSlices(reply, protocol, () => true);
    let [step, pauses] = [task.next(), 0];
    for (; !step.done; step = task.next()) pauses++;
    expect(pauses).toBeGreaterThanOrEqual(3);
    for (const each of [2, 3] as const) {
      expect(encodedBytes(step.value, each)).toBe(encodeReply(reply, each).length);
    }
    expect(joined(step.value, protocol, 999)).toBe(encodeReply(reply, protocol));
    expect(memoryBytes(step.value) / memoryBytes(reply)).toBeWithin(0.5, 2);
  }
});
