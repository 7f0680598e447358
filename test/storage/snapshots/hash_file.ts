import { createHash } from "node:crypto";
import { readFileSync } from "node:fs";

/** The size and SHA-256 of a file. */
export function hashFile(path: string): { bytes: number; sha256: string } {
  const content = readFileSync(path);
  return { bytes: content.length, sha256: createHash("sha256").update(content).digest("hex") };
}
