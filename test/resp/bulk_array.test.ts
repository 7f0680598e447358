import { expect, test } from "bun:test";
import { type Bytes, toBuffer } from "../../src/base/bytes.ts";
import { Prng } from "../../src/base/prng.ts";
import { formatShortDouble } from "../../src/commands/numbers/double.ts";
import { encodeForScript } from "../../src/commands/scripting/values.ts";
import { valueJson } from "../../src/listeners/http/reply.ts";
import { JsonSlices } from "../../src/listeners/http/reply_body.ts";
import { decodeBulkArray } from "../../src/resp/bulk_array.ts";
import { BulkWriter } from "../../src/resp/bulk_writer.ts";
import { encodeReply } from "../../src/resp/encoder.ts";
import {
  type BulkArray,
  DoubleReply,
  MapReply,
  PairsReply,
  type Reply,
  SetReply,
} from "../../src/resp/reply.ts";
import { encodedBytes, memoryBytes, ReplySlices } from "../../src/resp/reply_slices.ts";

const MAX = Number.MAX_SAFE_INTEGER;
const NUMBERS = [
  0,
  -0,
  9,
  -10,
  99_999_999,
  1e8,
  -1e8 - 1,
  MAX,
  -MAX,
  2 ** 53,
  0.1,
  -1e-300,
  Infinity,
];

/** Texts that look like RESP, with lengths around the limits of a chunk. */
function textsOf(prng: Prng, count: number, longEvery: number): Bytes[] {
  return Array.from({ length: count }, () => {
    const isLong = prng.below(longEvery) === 0;
    const length = isLong ? [8191, 8192, 70_000][prng.below(3)] : prng.below(120);
    return '\r\n*2\r\n$1\xff\xc3\xa9"\xe2\x82'.repeat(8000).slice(prng.below(9)).slice(0, length);
  });
}

function addAll(writer: BulkWriter, texts: readonly Bytes[]): void {
  let end = 0;
  const ends = Int32Array.from(texts, ({ length }) => end += length);
  const starts = ends.map((each, at) => each - texts[at].length);
  writer.addAll(toBuffer(texts.join("")), starts, ends, texts.length);
}

/** Each function writes some texts, and returns the BulkArray and the reply that it stands for. */
const FORMS: Readonly<Record<string, (writer: BulkWriter, texts: Bytes[]) => [BulkArray, Reply]>> =
  {
    set(writer, texts) {
      addAll(writer, texts);
      return [writer.finish("set", texts.length), new SetReply(texts)];
    },
    map(writer, texts) {
      const pairs = texts.map((text, at) => [text, texts[at >> 1]] as const);
      addAll(writer, pairs.flat());
      return [writer.finish("map", texts.length), new MapReply(pairs)];
    },
    scored(writer, texts) {
      const pairs = texts.map((text, at) => {
        const score = NUMBERS[at % NUMBERS.length];
        writer.add(toBuffer(`-${text}-`), 1, 1 + text.length);
        writer.addScore(score, formatShortDouble);
        return [text, new DoubleReply(formatShortDouble(score))];
      });
      return [writer.finish("scored", texts.length), new PairsReply(pairs)];
    },
    nested(writer, texts) {
      const entries = texts.map((text, at) => {
        const number = NUMBERS[at % NUMBERS.length];
        writer.beginArray(2);
        writer.addHyphenated(MAX - at, at);
        writer.beginArray(2);
        writer.addText(text);
        writer.addNumber(number, formatShortDouble);
        return [`${MAX - at}-${at}`, [text, formatShortDouble(number)]];
      });
      return [writer.finish("array", texts.length), entries];
    },
  };

function joined(slices: { next(bytes: number): string }, bytes: number): string {
  let text = "";
  for (let slice; (slice = slices.next(bytes)) !== "";) text += slice;
  return text;
}

test.each(Object.keys(FORMS))(
  "a BulkArray is encoded like the reply that it stands for: %s",
  (form) => {
    const prng = new Prng(1);
    for (
      const [count, longEvery] of [[0, 1], [1, 1], [15, 1e9], [9, 1], [3000, 1e9], [1500, 100]]
    ) {
      const [bulk, plain] = FORMS[form](new BulkWriter(), textsOf(prng, count, longEvery));
      expect(Bun.deepEquals(decodeBulkArray(bulk), plain, true)).toBe(true);
      expect(memoryBytes(bulk)).toBe(memoryBytes(plain));
      for (const protocol of [2, 3] as const) {
        const expected = encodeReply(["0", plain, plain], protocol);
        const reply = ["0", bulk, bulk];
        expect(encodeReply(reply, protocol) === expected).toBe(true);
        expect(encodedBytes(reply, protocol)).toBe(expected.length);
        expect(encodeForScript(bulk, protocol) === encodeForScript(plain, protocol)).toBe(true);
        for (const bytes of [1000, 256 * 1024]) {
          expect(joined(new ReplySlices(reply, protocol), bytes) === expected).toBe(true);
        }
      }
      expect(valueJson(bulk, false) === valueJson(plain, false)).toBe(true);
      expect(joined(new JsonSlices(bulk, true), 10_000) === valueJson(plain, true)).toBe(true);
    }
  },
);
