import { expect, test } from "bun:test";
import * as fc from "fast-check";
import { lowerAscii, withoutEscapes, withoutLineBreaks } from "../../src/base/byte_text.ts";
import { isUtf8, utf8Decode, utf8Encode } from "../../src/base/bytes.ts";
import { seeded } from "../fuzz/fuzz.ts";

function check(units: readonly string[], run: (text: string) => void): Promise<void> {
  return fc.assert(fc.property(fc.string({ unit: fc.constantFrom(...units) }), run), seeded(3000));
}

test("byte strings change as with regular expressions", async () => {
  await check([..."@AZ[az\\\r\n\0\xc9\xff"], (text) => {
    expect(lowerAscii(text)).toBe(text.replace(/[A-Z]/g, (letter) => letter.toLowerCase()));
    expect(withoutLineBreaks(text)).toBe(text.replace(/[\r\n]/g, " "));
    expect(withoutEscapes(text)).toBe(text.replace(/\\([^])/g, "$1"));
  });
});

test("bytes are UTF-8 if decoding keeps them", async () => {
  const valid = ["a", "é", "\ufeff", "\ufffd", "\u{10ffff}"].map(utf8Encode);
  await check(
    [...valid, "\xc3", "\xa9", "\xc0\x80", "\xed\xa0\x80", "\xf4\x90\x80\x80"],
    (text) => {
      expect(isUtf8(text)).toBe(utf8Encode(utf8Decode(text)) === text);
    },
  );
});
