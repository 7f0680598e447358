import { expect, test } from "bun:test";
import { fromUint8Array } from "../../src/base/bytes.ts";
import { Prng } from "../../src/base/prng.ts";
import { xxh3 } from "../../src/base/xxh3.ts";

const LONG = "v8lf0c11xh8ymlqztfd3eeq16kfn4sspw7fqmnuuq3k3t75em5wdizgcdw7uc26nnf961u2jkfzkjytls2k" +
  "wlj7626sd";

/** Digests that the documentation and the issues of Redis show, and xxHash's own of no bytes. */
const PUBLISHED: readonly (readonly [string, bigint])[] = [
  ["", 0x2d06800538d394c2n],
  ["hello", 0x9555e8555c62dcfdn],
  ["Hello world", 0xb6acb9d84a38ff74n],
  [LONG, 0x00006c38adf31777n],
];

test("xxh3 gives the published digests", () => {
  for (const [text, digest] of PUBLISHED) expect(xxh3(text)).toBe(digest);
});

test("xxh3 agrees with Bun's for each length", () => {
  const prng = new Prng(7);
  const lengths = Array.from({ length: 1300 }, (_, length) => length);
  for (const length of [...lengths, 2047, 2048, 2049, 3072, 3073, 100_000]) {
    const bytes = Uint8Array.from({ length }, () => prng.below(256));
    const expected = Bun.hash.xxHash3(bytes);
    if (xxh3(fromUint8Array(bytes)) !== expected) throw new Error(`differs for ${length} bytes`);
  }
});
