import { type ChildProcess, spawn } from "node:child_process";
import process from "node:process";
import { fileURLToPath } from "node:url";
import { errnoOf } from "../../src/base/errors.ts";
import { RUNTIME_NAME } from "../../src/runtime/runtime.ts";
import { BUN_WITHOUT_FILES } from "../../src/runtime/self_command.ts";
import { REDIS_VARIABLE } from "../redis_environment.ts";
import { PEERS_TEXT, READY_TEXT } from "../serve/banner.ts";
import { STOP_AT_STDIN_END } from "../serve/stop_signals.ts";
import type { Invocation } from "./settings.ts";

/** The number of log lines that an error quotes. */
const QUOTED_LINES = 5;

/** A node or the proxy of a cluster as a child process, which ends when this process ends. */
export class ClusterProcess {
  readonly #args: readonly string[];
  readonly #environment: Readonly<Record<string, string>>;
  readonly #log: ((line: string) => void) | undefined;
  #child: ChildProcess | undefined;
  #ended: Promise<unknown> = Promise.resolve();
  #ready: Promise<void> = Promise.resolve();
  #isListening = false;
  #isPaused = false;

  constructor(
    { args, environment }: Invocation,
    log?: (line: string) => void,
    command: "serve" | "proxy" = "serve",
  ) {
    this.#args = [command, ...args];
    this.#environment = environment;
    this.#log = log;
  }

  /** Whether the process exists, and is not paused. */
  get isRunning(): boolean {
    return this.#child !== undefined && !this.#isPaused;
  }

  get isListening(): boolean {
    return this.#child !== undefined && this.#isListening;
  }

  /** Resolves when the node is ready. Rejects with the last log lines if it ends before that. */
  start(): Promise<void> {
    this.resume();
    if (this.#child !== undefined) return this.#ready;
    this.#isListening = false;
    const [program, ...args] = programOf();
    const child = spawn(program, [...args, ...this.#args], {
      env: { ...hostEnvironment(), ...this.#environment, [STOP_AT_STDIN_END]: "1" },
      stdio: "pipe",
    });
    this.#child = child;
    child.stdin.on("error", () => {}); // the process may have ended already
    this.#ready = new Promise((resolve, reject) => {
      const tail: string[] = [];
      const onOutput = (text: string) => {
        for (const line of text.split("\n").filter((each) => each !== "")) {
          tail.push(line);
          this.#log?.(line);
          if (line.startsWith(PEERS_TEXT)) this.#isListening = true;
          if (line === READY_TEXT) resolve();
        }
        tail.splice(0, tail.length - QUOTED_LINES);
      };
      child.stdout.setEncoding("utf8").on("data", onOutput);
      child.stderr.setEncoding("utf8").on("data", onOutput);
      this.#ended = new Promise<void>((resolveEnded) => {
        const onEnd = (reason: string) => {
          if (this.#child === child) this.#child = undefined;
          resolveEnded();
          reject(new Error(`A node exited before it was ready (${reason}): ${tail.join(" / ")}`));
        };
        child.on("error", (error) => onEnd(error.message));
        child.on("exit", (code, signal) => onEnd(signal ?? `exit code ${code}`));
      });
    });
    return this.#ready;
  }

  /** Freezes the process. Its connections stay open. */
  pause(): void {
    if (process.platform === "win32") throw new Error("Windows cannot pause a process: use kill");
    if (this.#child === undefined) throw new Error("The node is not running: restart it first");
    if (this.#isPaused) return;
    this.#isPaused = true;
    this.#signal("SIGSTOP");
    // Resume the child at exit, because a frozen child would not notice that this process ended.
    process.on("exit", this.resume);
  }

  readonly resume = (): void => {
    if (!this.#isPaused) return;
    this.#isPaused = false;
    this.#signal("SIGCONT");
    process.off("exit", this.resume);
  };

  /** Kills the node. */
  async kill(): Promise<void> {
    this.#signal("SIGKILL");
    await this.#ended;
  }

  /** Asks the node to stop and waits until it has ended. */
  async stop(): Promise<void> {
    this.resume();
    this.#child?.stdin?.end();
    await this.#ended;
  }

  /** Uses `process.kill`, because on Deno 2.9.6 `child.kill` sends only the first signal. */
  #signal(name: NodeJS.Signals): void {
    try {
      if (this.#child?.pid !== undefined) process.kill(this.#child.pid, name);
    } catch (error) {
      if (errnoOf(error) !== "ESRCH") throw error;
    }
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
