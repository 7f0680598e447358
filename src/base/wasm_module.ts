import { Buffer } from "node:buffer";
import { createHash } from "node:crypto";
import { inflateRawSync } from "node:zlib";
import { assert } from "./assert.ts";

/** A WebAssembly module as its build script writes it: compressed, in base64. */
export interface PackedModule {
  readonly sha256: string;
  readonly data: string;
}

/** What a build with `--aot` has in place of a packed module. */
export interface BuiltInModule {
  readonly compile: () => WebAssembly.Module;
}

/** Compiles a module. Throws a CompileError if the processor lacks its instructions. */
export function compileModule(packed: PackedModule | BuiltInModule): WebAssembly.Module {
  return "compile" in packed ? packed.compile() : new WebAssembly.Module(unpackModule(packed));
}

/** Returns the content of a module's .wasm file. */
export function unpackModule({ sha256, data }: PackedModule): Uint8Array<ArrayBuffer> {
  const bytes = inflateRawSync(Buffer.from(data, "base64"));
  const actualSha256 = createHash("sha256").update(bytes).digest("hex");
  assert(actualSha256 === sha256, "the module is the one that was built");
  return bytes;
}
