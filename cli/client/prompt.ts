import { appendFileSync, chmodSync, readFileSync, writeFileSync } from "node:fs";
import process from "node:process";
import { createInterface } from "node:readline";
import { utf8Encode } from "../../src/base/bytes.ts";
import { ConnectionError } from "./resp_client.ts";
import { runLine } from "./run_line.ts";
import type { CliSession } from "./session.ts";

/**
 * Reads and runs commands until `quit` or the end of input. An empty `historyPath` disables the
 * history file.
 */
export async function prompt(session: CliSession, historyPath: string): Promise<void> {
  const lines = createInterface({
    input: process.stdin,
    output: process.stdout,
    terminal: true,
    history: historyPath === "" ? [] : loadHistory(historyPath),
    historySize: 1_000,
    removeHistoryDuplicates: true,
    completer: (text: string, done: (error: null, result: [string[], string]) => void) => {
      complete(session, text).then((result) => done(null, result));
    },
  });
  // The up arrow must not show lines with a password.
  lines.on("history", (history: string[]) => {
    if (history.length > 0 && holdsSecret(history[0])) history.shift();
  });
  await reportConnectionErrors(() => session.connect());
  const showPrompt = () => {
    lines.setPrompt(session.promptText);
    lines.prompt();
  };
  let isCommandRunning = false;
  // Ctrl-C ends the running command, which is the only way to end a subscription. At the prompt it
  // exits.
  lines.on("SIGINT", () => isCommandRunning ? session.close() : lines.close());
  showPrompt();
  for await (const line of lines) {
    if (historyPath !== "") appendHistory(historyPath, line);
    isCommandRunning = true;
    let hasQuit = false;
    await reportConnectionErrors(async () => {
      hasQuit = await runLine(session, utf8Encode(line)) === "quit";
    });
    if (hasQuit) break;
    isCommandRunning = false;
    showPrompt();
  }
  lines.close();
}

/**
 * Runs `action`. Prints connection errors instead of throwing them, as the next command reconnects.
 */
async function reportConnectionErrors(action: () => Promise<unknown>): Promise<void> {
  try {
    await action();
  } catch (error) {
    if (!(error instanceof ConnectionError)) throw error;
    console.log(`Error: ${error.message}`);
  }
}

async function complete(session: CliSession, text: string): Promise<[string[], string]> {
  const typed = text.replace(/^help +/i, "");
  if (typed.includes(" ")) return [[], text];
  let names: unknown;
  try {
    names = await session.callSeparately("COMMAND", "LIST");
  } catch {
    return [[], text];
  }
  if (!Array.isArray(names)) return [[], text];
  const isLowerCase = typed === typed.toLowerCase() && typed !== "";
  const matches = names
    .map(String)
    .filter((name) => name.toLowerCase().startsWith(typed.toLowerCase()))
    .map((name) => isLowerCase ? name.toLowerCase() : name.toUpperCase())
    .sort();
  return [matches, typed];
}

const HISTORY_LINES_MAX = 1_000;
const OWNER_ONLY = { mode: 0o600 };

/** Returns the lines of earlier prompts, newest first. Truncates the file when it is too long. */
export function loadHistory(path: string): string[] {
  let lines: string[];
  try {
    lines = readFileSync(path, "utf8").split("\n").filter((line) => line !== "");
  } catch {
    return [];
  }
  if (lines.length > 2 * HISTORY_LINES_MAX) {
    lines = lines.slice(-HISTORY_LINES_MAX);
    tryWrite(() => writeFileSync(path, lines.join("\n") + "\n", OWNER_ONLY));
  }
  return lines.slice(-HISTORY_LINES_MAX).reverse();
}

/**
 * Adds a line unless it contains a secret. A failed write is ignored, as the history is optional.
 */
export function appendHistory(path: string, line: string): void {
  if (line.trim() === "" || holdsSecret(line)) return;
  tryWrite(() => {
    appendFileSync(path, line.replaceAll("\n", " ") + "\n", OWNER_ONLY);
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
