import { expect, test } from "bun:test";
import { ByteWriter } from "../../src/base/byte_writer.ts";

test("ByteWriter writes big-endian numbers and strings of any length, and grows", () => {
  const out = new ByteWriter(3);
  const long = "\xff\0é".repeat(100);
  out.uint8(0xfe);
  out.uint32(2 ** 32 - 2);
  out.double(1);
  out.lengthPrefixed("a\xff");
  out.bytes(long);
  out.array(new Uint8Array([1, 2]));
  const expected = `\xfe\xff\xff\xff\xfe\x3f\xf0\0\0\0\0\0\0\0\0\0\x02a\xff${long}\x01\x02`;
  expect([out.text, out.written.toString("latin1")]).toEqual([expected, expected]);
  out.clear();
  out.bytes("abc");
  expect(out.text).toBe("abc");
});
