import { spawn } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import process from "node:process";
import { balsaCommand, DEFAULT_RUNTIME, type Runtime, withSwitches } from "../system/harness.ts";
import { PROCESS_TUNING } from "../system/tuning.ts";

export interface Ended {
  /** Null: a signal ended the process. */
  readonly code: number | null;
  readonly stdout: string;
  readonly stderr: string;
}

/** A `balsa` child process. */
export interface BalsaProcess {
  /** Resolves when the process has ended. */
  readonly ended: Promise<Ended>;
  /**
   * Resolves with the standard output so far, once it contains `text` (`times` times). Rejects if
   * the process ends without it.
   */
  output(text: string, times?: number): Promise<string>;
  /** Like `output`, for standard error, which contains the log. */
  log(text: string): Promise<string>;
  kill(signal: NodeJS.Signals): void;
}

/** Starts `balsa` with these arguments. `environment` is added to a minimal environment. */
export function startBalsa(
  args: readonly string[],
  environment: Readonly<Record<string, string>> = {},
  input?: string | Uint8Array,
  runtime: Runtime = DEFAULT_RUNTIME,
): BalsaProcess {
  const { PATH } = process.env;
  const [program, ...before] = withSwitches(balsaCommand(runtime)!, environment);
  const child = spawn(program, [...before, ...args], {
    env: { ...PROCESS_TUNING, PATH, AWS_EC2_METADATA_DISABLED: "true", ...environment },
  });
  let stdout = "";
  let stderr = "";
  const waiting: (() => void)[] = [];
  child.stdout.on("data", (chunk) => {
    stdout += chunk;
    for (const check of waiting) check();
  });
  child.stderr.on("data", (chunk) => {
    stderr += chunk;
    for (const check of waiting) check();
  });
  child.stdin.end(input);
  const ended = new Promise<Ended>((resolve) => {
    child.on("close", (code) => resolve({ code, stdout, stderr }));
  });
  const holds = (written: () => string, text: string, times: number) =>
    new Promise<string>((resolve, reject) => {
      const check = () => {
        if (written().split(text).length > times) resolve(written());
      };
      waiting.push(check);
      check();
      ended.then(() => reject(new Error(`balsa ended: ${stdout}${stderr}`)));
    });
  return {
    ended,
    output: (text, times = 1) => holds(() => stdout, text, times),
    log: (text) => holds(() => stderr, text, 1),
    kill: (signal) => child.kill(signal),
  };
}

/** Runs `balsa` until it ends. */
export function runBalsa(
  args: readonly string[],
  environment: Readonly<Record<string, string>> = {},
  input: string | Uint8Array = "",
): Promise<Ended> {
  return startBalsa(args, environment, input).ended;
}

/**
 * Starts a node on free ports with a temporary directory. `dispose` stops it and removes the
 * directory.
 */
export async function startNode(
  args: readonly string[] = [],
  environment: Readonly<Record<string, string>> = {},
) {
  const directory = mkdtempSync(join(tmpdir(), "balsa-cli-"));
  const ports = ["--port", "0", "--http-port", "auto"];
  const node = startBalsa(["serve", "--data", directory, ...ports, ...args], environment);
  const output = await node.output("ready to accept connections");
  const port = (pattern: RegExp) => Number(pattern.exec(output)?.[1]);
  return {
    node,
    output,
    directory,
    respPort: port(/RESP on \S+:(\d+)/),
    httpPort: port(/HTTP on \S+:(\d+)/),
    async dispose() {
      node.kill("SIGKILL");
      await node.ended;
      rmSync(directory, { recursive: true, force: true });
    },
  };
}
