import { expect, test } from "bun:test";
import { Buffer } from "node:buffer";
import { writeByDetour } from "../../src/base/bytes.ts";

const KINDS: Record<string, (at: number, length: number) => number> = {
  "ASCII": (at) => at * 7 % 128,
  "all bytes": (at) => at * 7 % 256,
  "one high byte at the end": (at, length) => at === length - 1 ? 0xe9 : 97,
  "characters above 255": (at) => at % 1000 === 1 ? 0x20ac : at % 256,
};

for (const [kind, codeAt] of Object.entries(KINDS)) {
  test(`writeByDetour writes what latin1 would, and nothing around it: ${kind}`, () => {
    for (const length of [129, 256, 257, 258, 259, 24_575, 24_576, 24_577, 49_153, 100_000]) {
      const text = Array.from({ length }, (_, at) => String.fromCharCode(codeAt(at, length)))
        .join("");
      const [found, expected] = [0, 1].map(() => Buffer.alloc(length + 6, 1));
      writeByDetour(found, text, 3);
      expected.write(text, 3, "latin1");
      expect([length, found.equals(expected)]).toEqual([length, true]);
    }
  });
}
