// What the parts share: named steps, programs of the host, and the files of the release.
import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { homedir } from "node:os";
import { join } from "node:path";
import process from "node:process";
import { BALSA_VERSION } from "../../src/constants.ts";
import { ROOT, runToEnd, sleep } from "../system/harness.ts";

/** Keeps what is slow to build between runs. */
export const CACHE = join(
  process.env.XDG_CACHE_HOME ?? join(homedir(), ".cache"),
  "balsa-machines",
);
/** The longest that one command or wait may take. Emulation on a busy host is very slow. */
export const PATIENCE_MS = 3_600_000;
const WAIT_MS = 900_000;

/** Runs one step of a part, and prints its name once it has passed. A failure ends the part. */
export async function step(name: string, action: () => Promise<unknown>): Promise<void> {
  try {
    await action();
  } catch (error) {
    throw new Error(`${name}: ${(error as Error).message}`, { cause: error });
  }
  console.log(`ok      ${name}`);
}

/** Runs a program, and returns its trimmed output. Throws unless it exits with 0. */
export async function run(words: readonly string[], input = ""): Promise<string> {
  const { code, output } = await runToEnd(words, input, PATIENCE_MS);
  assert(code === 0, `${words.at(-1)} ended with ${code}:\n${output.slice(-4000)}`);
  return output.trim();
}

/** Repeats `probe` until it succeeds, with the result `expected` if that is given. */
export async function eventually(probe: () => Promise<unknown>, expected?: unknown): Promise<void> {
  for (const endMs = Date.now() + WAIT_MS;; await sleep(2000)) {
    try {
      const result = await probe();
      return assert.deepEqual(result, expected ?? result);
    } catch (error) {
      if (Date.now() > endMs) throw error;
    }
  }
}

/** The path of a file of the release, whose name has `VERSION` in place of the version. */
export function releaseFile(name: string): string {
  const path = join(ROOT, "dist/release", name.replace("VERSION", BALSA_VERSION));
  assert(existsSync(path), `${path} is missing: run npm run release -- --linux`);
  return path;
}

/** The path of the release's executable for Linux. */
export function executable(cpu: "x64" | "arm64"): string {
  return releaseFile(`balsa-VERSION-linux-${cpu}`);
}
