import { Buffer } from "node:buffer";
import { readFileSync, writeFileSync } from "node:fs";
import process from "node:process";
import { addressOf, callC } from "./c_library.ts";
import { RUNTIME_NAME } from "./runtime.ts";

/** The index of `arg_start` among the fields of /proc/self/stat that follow the name. See proc(5). */
const ARG_START_FIELD = 45;

/**
 * Changes the command line that the process list shows, but not `process.argv`. `rewrite` must keep
 * the length of each word. Returns false where the runtime cannot do that.
 */
export function rewriteCommandLine(rewrite: (words: readonly string[]) => string[]): boolean {
  if (process.platform !== "linux") {
    if (RUNTIME_NAME !== "node" || process.platform === "win32") return false;
    process.title = rewrite(process.argv).join(" ");
    return true;
  }
  try {
    const shown = () => readFileSync("/proc/self/cmdline", "latin1");
    const before = shown();
    const line = Buffer.from(rewrite(before.split("\0")).join("\0"), "latin1");
    if (RUNTIME_NAME === "node") setTitle(line.toString().replaceAll("\0", " "));
    else if (line.length === before.length) overwriteArguments(line);
    return shown() !== before;
  } catch {
    // There is no /proc, or Deno lacks a permission.
    return false;
  }
}

/** Node.js would also change the name of the process, by which tools find it. */
function setTitle(title: string): void {
  const name = readFileSync("/proc/self/comm", "utf8").trimEnd();
  process.title = title;
  writeFileSync("/proc/self/comm", name);
}

/** Bun's `process.title` does not reach the process list. */
function overwriteArguments(line: Buffer): void {
  const stat = readFileSync("/proc/self/stat", "latin1");
  const [start, end] = stat.slice(stat.lastIndexOf(")") + 2).split(" ").slice(ARG_START_FIELD).map(
    Number,
  );
  // An emulator may report no addresses.
  if (end - start !== line.length) return;
  source = new Uint8Array(new ArrayBuffer(line.length));
  source.set(line);
  callC("memcpy", ["u64", "u64", "u64"], [[start, addressOf(source), line.length]]);
}

/** C has its address, which does not keep it from being collected. */
let source: Uint8Array | undefined;
