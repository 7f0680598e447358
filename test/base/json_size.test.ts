import { expect, test } from "bun:test";
import { jsonLength } from "../../src/base/json_size.ts";

test("jsonLength equals the length of the text", () => {
  const all = Array.from({ length: 300 }, (_, code) => String.fromCharCode(code)).join("");
  const value = { all, "\n": [all, 1.5, null, { empty: "", missing: undefined }] };
  expect(jsonLength(value)).toBe(JSON.stringify(value).length);
});
