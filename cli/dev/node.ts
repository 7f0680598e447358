import { type ChildProcess, spawn } from "node:child_process";
import process from "node:process";
import { selfCommand } from "../../src/runtime/self_command.ts";
import type { DevNodePlan } from "./plan.ts";
import { REDIS_VARIABLE } from "../redis_environment.ts";
import { READY_TEXT } from "../serve/banner.ts";
import { passHangup, STOP_AT_STDIN_END } from "../serve/stop_signals.ts";

/** Settings that make sense for a single node only. */
const NOT_INHERITED = ["BALSA_ADVERTISE", "BALSA_CONFIG", "BALSA_JOIN", "BALSA_OLD_CLUSTER_SECRET"];

export interface DevNodeEvents {
  /** Called for each line of the node's log. */
  onLog(node: DevNode, line: string): void;
  onReady(node: DevNode): void;
  /** Called when the process has ended. `how`: "exit code 1" or "SIGKILL". */
  onEnded(node: DevNode, how: string): void;
}

/**
 * A node as a child process. It stops when its standard input closes, so it also stops when this
 * process ends.
 */
export class DevNode {
  readonly plan: DevNodePlan;
  readonly #environment: Readonly<Record<string, string>>;
  readonly #events: DevNodeEvents;
  #child: ChildProcess | undefined;
  #ended: Promise<void> = Promise.resolve();

  /** `environment` is added to the environment of this process. */
  constructor(
    plan: DevNodePlan,
    environment: Readonly<Record<string, string>>,
    events: DevNodeEvents,
  ) {
    this.plan = plan;
    this.#environment = environment;
    this.#events = events;
  }

  get isRunning(): boolean {
    return this.#child !== undefined;
  }

  start(): void {
    const { program, args } = selfCommand();
    const env: Record<string, string | undefined> = { ...process.env, ...this.#environment };
    for (const name of NOT_INHERITED) delete env[name];
    for (const name of Object.keys(env)) if (REDIS_VARIABLE.test(name)) delete env[name];
    env[STOP_AT_STDIN_END] = "1";
    const child = spawn(program, [...args, ...this.plan.args], { env, stdio: "pipe" });
    this.#child = child;
    child.stdin.on("error", () => {}); // the process may have ended already
    onLines(child.stderr, (line) => this.#events.onLog(this, line));
    onLines(child.stdout, (line) => {
      if (line === READY_TEXT) this.#events.onReady(this);
    });
    this.#ended = new Promise((resolve) => {
      const settle = (how: string) => {
        if (this.#child !== child) return;
        this.#child = undefined;
        resolve();
        this.#events.onEnded(this, how);
      };
      child.on("error", (error) => settle(error.message));
      child.on("close", (code, signal) => settle(signal ?? `exit code ${code}`));
    });
  }

  /** Asks the node to stop. Resolves when the process has ended. */
  stop(): Promise<void> {
    this.#child?.stdin?.end();
    return this.#ended;
  }

  hangUp(): void {
    if (this.#child !== undefined) passHangup(this.#child);
  }

  kill(): void {
    this.#child?.kill("SIGKILL");
  }
}

function onLines(stream: NodeJS.ReadableStream | null, onLine: (line: string) => void): void {
  if (stream === null) return;
  let rest = "";
  stream.setEncoding("utf8");
  stream.on("data", (chunk) => {
    const lines = (rest + chunk).split("\n");
    rest = lines.pop() ?? "";
    for (const line of lines) onLine(line);
  });
  stream.on("end", () => {
    if (rest !== "") onLine(rest);
  });
}
