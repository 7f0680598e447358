import { type ChildProcess, spawn } from "node:child_process";
import process from "node:process";
import { fileURLToPath } from "node:url";
import { RUNTIME_NAME } from "../../src/runtime/runtime.ts";
import { BUN_WITHOUT_FILES } from "../../src/runtime/self_command.ts";
import { environmentName } from "../flags.ts";
import { REDIS_VARIABLE } from "../redis_environment.ts";
import { READY_TEXT } from "../serve/banner.ts";
import { STOP_AT_STDIN_END } from "../serve/stop_signals.ts";

/** The number of log lines that an error quotes. */
const QUOTED_LINES = 5;

/** A node of a cluster as a child process, which ends when this process ends. */
export class ClusterProcess {
  readonly #args: readonly string[];
  readonly #environment: Readonly<Record<string, string>>;
  readonly #log: ((line: string) => void) | undefined;
  #child: ChildProcess | undefined;
  #ended: Promise<unknown> = Promise.resolve();

  /** `secrets` are passed in the environment, so that other users of the machine can't see them. */
  constructor(
    flags: Readonly<Record<string, string | number>>,
    secrets: Readonly<Record<string, string>>,
    log?: (line: string) => void,
  ) {
    this.#args = Object.entries(flags).map(([name, value]) => `--${name}=${value}`);
    this.#environment = Object.fromEntries(
      Object.entries(secrets).map(([name, value]) => [environmentName(name), value]),
    );
    this.#log = log;
  }

  get isRunning(): boolean {
    return this.#child !== undefined;
  }

  /** Resolves when the node is ready. Rejects with the last log lines if it ends before that. */
  start(): Promise<void> {
    if (this.#child !== undefined) return Promise.resolve();
    const [program, ...args] = programOf();
    const child = spawn(program, [...args, "serve", ...this.#args], {
      env: { ...hostEnvironment(), ...this.#environment, [STOP_AT_STDIN_END]: "1" },
      stdio: "pipe",
    });
    this.#child = child;
    child.stdin.on("error", () => {}); // the process may have ended already
    return new Promise((resolve, reject) => {
      const lines: string[] = [];
      const take = (text: string) => {
        for (const line of text.split("\n").filter((each) => each !== "")) {
          lines.push(line);
          this.#log?.(line);
          if (line === READY_TEXT) resolve();
        }
        lines.splice(0, lines.length - QUOTED_LINES);
      };
      child.stdout.setEncoding("utf8").on("data", take);
      child.stderr.setEncoding("utf8").on("data", take);
      this.#ended = new Promise<void>((ended) => {
        const end = (reason: string) => {
          if (this.#child === child) this.#child = undefined;
          ended();
          reject(new Error(`A node exited before it was ready (${reason}): ${lines.join(" / ")}`));
        };
        child.on("error", (error) => end(error.message));
        child.on("exit", (code, signal) => end(signal ?? `exit code ${code}`));
      });
    });
  }

  /** Kills the node. */
  async kill(): Promise<void> {
    this.#child?.kill("SIGKILL");
    await this.#ended;
  }

  /** Asks the node to stop and waits until it has ended. */
  async stop(): Promise<void> {
    this.#child?.stdin?.end();
    await this.#ended;
  }
}

/**
 * The command that runs Balsa on this runtime. The script is in the same folder in a package, and
 * one folder up in the source.
 */
function programOf(): string[] {
  const isSource = import.meta.url.endsWith(".ts");
  const main = fileURLToPath(new URL(isSource ? "../main.ts" : "./balsa.js", import.meta.url).href);
  const flags = { bun: BUN_WITHOUT_FILES, deno: ["run", "--allow-all", "--quiet"], node: [] };
  return [process.execPath, ...flags[RUNTIME_NAME], main];
}

/** The environment of this process, without settings for another Balsa server. */
function hostEnvironment(): Record<string, string | undefined> {
  const entries = Object.entries(process.env);
  return Object.fromEntries(
    entries.filter(([name]) => !name.startsWith("BALSA_") && !REDIS_VARIABLE.test(name)),
  );
}
