import { Buffer } from "node:buffer";
import { readFileSync, writeFileSync } from "node:fs";
import process from "node:process";
import { addressOf, callC } from "./c_library.ts";
import { RUNTIME_NAME } from "./runtime.ts";

/** The index of `arg_start` among the fields of /proc/self/stat that follow the name. See proc(5). */
const ARG_START_FIELD = 45;

/**
 * Changes the command line that the process list shows, but not `process.argv`. `rewrite` must keep
 * the length of each argument. Returns false where the runtime cannot do that.
 */
export function rewriteCommandLine(rewrite: (args: readonly string[]) => string[]): boolean {
  if (process.platform !== "linux") {
    if (RUNTIME_NAME !== "node" || process.platform === "win32") return false;
    process.title = rewrite(process.argv).join(" ");
    return true;
  }
  try {
    const readCommandLine = () => readFileSync("/proc/self/cmdline", "latin1");
    const before = readCommandLine();
    const line = Buffer.from(rewrite(before.split("\0")).join("\0"), "latin1");
    if (RUNTIME_NAME === "node") setTitle(line.toString().replaceAll("\0", " "));
    else if (line.length === before.length) overwriteArguments(line);
    return readCommandLine() !== before;
  } catch {
    // There is no /proc, or Deno is missing a permission.
    return false;
  }
}

/**
 * Sets the title but keeps the process name, by which tools find the process. Node.js would change
 * both.
 */
function setTitle(title: string): void {
  const name = readFileSync("/proc/self/comm", "utf8").trimEnd();
  process.title = title;
  writeFileSync("/proc/self/comm", name);
}

/** Bun's `process.title` does not reach the process list. */
function overwriteArguments(line: Buffer): void {
  const stat = readFileSync("/proc/self/stat", "latin1");
  // The name is in parentheses, and may itself contain spaces and parentheses.
  const fieldsAfterName = stat.slice(stat.lastIndexOf(")") + ") ".length).split(" ");
  const [start, end] = fieldsAfterName.slice(ARG_START_FIELD).map(Number);
  // An emulator may report no addresses.
  if (end - start !== line.length) return;
  pinnedSource = new Uint8Array(new ArrayBuffer(line.length));
  pinnedSource.set(line);
  callC("memcpy", ["u64", "u64", "u64"], [[start, addressOf(pinnedSource), line.length]]);
}

/** Keeps the buffer alive. C holds only its address, which does not prevent garbage collection. */
let pinnedSource: Uint8Array | undefined;
