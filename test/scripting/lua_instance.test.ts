import { expect, test } from "bun:test";
import { inflateRawSync } from "node:zlib";
import { CONSTANT_BYTES, LuaInstance } from "../../src/scripting/lua_instance.ts";
import packed from "../../src/scripting/wasm/lua_wasm.json" with { type: "json" };

const DATA_SECTION = 11;

/** The addresses of a module's data segments. Source: the WebAssembly specification, 5.5. */
function segmentAddresses(module: Uint8Array): number[] {
  let at = 8;
  const number = (): number => {
    const byte = module[at++];
    return byte < 128 ? byte : byte - 128 + 128 * number();
  };
  const skip = () => {
    const length = number();
    at += length;
  };
  while (module[at++] !== DATA_SECTION) skip();
  number();
  return Array.from({ length: number() }, () => {
    // The kind of the segment and i32.const come first, and the end of the expression follows.
    at += 2;
    const address = number();
    at++;
    skip();
    return address;
  });
}

test("an image begins where the read-only data end", () => {
  const stackTop = new LuaInstance().lua.__stack_pointer.value;
  // The linker makes one segment of constants, and then one of variables.
  expect(segmentAddresses(inflateRawSync(Buffer.from(packed.data, "base64"))))
    .toEqual([stackTop, stackTop + CONSTANT_BYTES]);
});
