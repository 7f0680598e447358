import { appendFileSync, chmodSync, readFileSync, writeFileSync } from "node:fs";

const LINES_MAX = 1_000;
const PRIVATE = { mode: 0o600 };

/** Returns the lines of earlier prompts, newest first. Truncates the file when it is too long. */
export function loadHistory(path: string): string[] {
  let lines: string[];
  try {
    lines = readFileSync(path, "utf8").split("\n").filter((line) => line !== "");
  } catch {
    return [];
  }
  if (lines.length > 2 * LINES_MAX) {
    lines = lines.slice(-LINES_MAX);
    tryWrite(() => writeFileSync(path, lines.join("\n") + "\n", PRIVATE));
  }
  return lines.slice(-LINES_MAX).reverse();
}

/**
 * Adds a line unless it contains a secret. A failed write is ignored, as the history is optional.
 */
export function appendHistory(path: string, line: string): void {
  if (line.trim() === "" || holdsSecret(line)) return;
  tryWrite(() => {
    appendFileSync(path, line.replaceAll("\n", " ") + "\n", PRIVATE);
    // The file may have been created by another program and be readable by others.
    chmodSync(path, 0o600);
  });
}

/** Whether a line may contain a password. Such lines are never stored. */
export function holdsSecret(line: string): boolean {
  return /\b(auth2?|requirepass|(master|primary)(auth|user)|setuser|cluster-secret)\b/i.test(line);
}

function tryWrite(write: () => void): void {
  try {
    write();
  } catch {
    // A read-only home directory must not end the prompt.
  }
}
