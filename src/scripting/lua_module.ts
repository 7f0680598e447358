import { createHash } from "node:crypto";
import { compileModule } from "../base/wasm_module.ts";
import packed from "./wasm/lua_wasm.json" with { type: "json" };

let compiled: WebAssembly.Module | undefined;

/**
 * Returns Lua as a WebAssembly module. It is compiled at the first call, so nodes without scripts
 * don't pay for it.
 */
export function luaModule(): WebAssembly.Module {
  return compiled ??= compileModule(packed);
}

/**
 * Caches the SHA-1 of recent scripts, because clients of EVAL send the same few texts repeatedly.
 */
const namesByText = new Map<string, string>();
const NAMES_MAX = 32;
const CACHED_TEXT_BYTES_MAX = 16 * 1024;

/** Returns the name of a script: its SHA-1. */
export function nameOfScript(text: string): string {
  if (text.length > CACHED_TEXT_BYTES_MAX) return sha1Hex(text);
  let name = namesByText.get(text);
  if (name !== undefined) return name;
  if (namesByText.size === NAMES_MAX) namesByText.clear();
  name = sha1Hex(text);
  namesByText.set(text, name);
  return name;
}

/** Returns the SHA-1 of bytes in lower-case hexadecimal. */
export function sha1Hex(bytes: string): string {
  return createHash("sha1").update(bytes, "latin1").digest("hex");
}
