import { type ChildProcess, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { createServer } from "node:net";
import { arch, platform, tmpdir } from "node:os";
import { delimiter, dirname, join, resolve } from "node:path";
import { fileURLToPath } from "node:url";
import { reserveBlock } from "../../cli/library/cluster.ts";
import { referenceProgram } from "../reference.ts";
import { PROCESS_TUNING, SERVER_TUNING } from "./tuning.ts";

/** The root directory of the repository. */
export const ROOT = resolve(dirname(fileURLToPath(import.meta.url)), "../..");

/** The runtime for Balsa under test. "binary" is `dist/balsa`. */
export type Runtime = "bun" | "deno" | "node" | "binary";

export interface BalsaOptions {
  readonly runtime?: Runtime;
  /** The data directory. When absent, a new one is created, and removed at exit. */
  readonly data?: string;
  readonly args?: readonly string[];
  readonly env?: Readonly<Record<string, string>>;
  /** The command prefix, as for strace or prlimit. */
  readonly wrapper?: readonly string[];
  /** Whether to start an HTTP listener. Default: on a free port. */
  readonly http?: boolean;
  /** Kills the process this long after its start, whether it is ready or not. */
  readonly killAfterMs?: number;
}

export interface Exit {
  readonly code: number | null;
  readonly signal: string | null;
}

/** A server process that this process started. */
export interface Server {
  readonly port: number;
  /** 0: no HTTP listener. */
  readonly httpPort: number;
  readonly pid: number;
  readonly data: string;
  /** Returns the output on stdout and stderr so far. */
  output(): string;
  /** Sends SIGTERM (or `signal`) and waits until the process has ended. */
  stop(signal?: "SIGTERM" | "SIGINT"): Promise<Exit>;
  /** Kills the process, as a power failure would end it. */
  kill9(): Promise<void>;
  /** Resolves when the process has ended, for any reason. */
  readonly exited: Promise<Exit>;
}

/** The default runtime of the system tests: BALSA_RUNTIME, or else Bun. */
export const DEFAULT_RUNTIME = asRuntime(process.env.BALSA_RUNTIME ?? "bun");

/** Less than the two minutes of a test, whose own timeout does not say what it waited for. */
const WAIT_TIMEOUT_MS = 100_000;
/** A longer wait is printed, as its test may have less time left than the wait. */
const LONG_WAIT_MS = 15_000;
const RUN_TIMEOUT_MS = 120_000;
const STOP_TIMEOUT_MS = 30_000;

/** Emptied for child processes, or each server would look for settings with similar names. */
const OWN_VARIABLES = { BALSA_RUNTIME: "", BALSA_BINARY: "", BALSA_NODE: "" };

const children = new Set<ChildProcess>();
const scratch = new Set<string>();

process.on("exit", cleanupAll);

function asRuntime(name: string): Runtime {
  if (name === "bun" || name === "deno" || name === "node" || name === "binary") return name;
  throw new Error(`Cannot test on ${name}: choose bun, deno, node or binary`);
}

/** Kills all child processes and removes the temporary directories. Resolves when all have ended. */
export function cleanupAll(): Promise<unknown> {
  const killed = [...children].filter((child) => child.kill("SIGKILL"));
  if (process.env.BALSA_TEST_KEEP !== "1") {
    for (const path of scratch) {
      try {
        rmSync(path, { recursive: true, force: true });
      } catch {
        // A mount point, or a child still writes there. The system cleans /tmp later.
      }
    }
  }
  scratch.clear();
  return Promise.all(killed.map((child) => once(child, "exit")));
}

/** Creates a temporary directory, which is removed when this process exits. */
export function scratchDirectory(): string {
  const path = mkdtempSync(join(tmpdir(), "balsa-test-"));
  scratch.add(path);
  return path;
}

const [PORT_MIN, PORT_MAX] = (process.env.BALSA_TEST_PORTS ?? "10240-20239").split("-").map(Number);
const BLOCK_PORTS = 20;
const BLOCK_COUNT = Math.floor((PORT_MAX - PORT_MIN + 1) / BLOCK_PORTS);
const unusedPorts: number[] = [];

/**
 * Returns consecutive ports that no other test process uses while this one runs, even while their
 * server is down.
 */
export async function reservePorts(): Promise<number[]> {
  const { ports } = await reserveBlock({ first: PORT_MIN, size: BLOCK_PORTS, blocks: BLOCK_COUNT });
  return [...ports];
}

/**
 * Returns a free port of 127.0.0.1, a different one at each call. It is below the range that
 * systems use for outgoing connections, as such a connection could take the port before the server
 * listens.
 */
export async function freePort(): Promise<number> {
  for (;;) {
    const port = unusedPorts.shift();
    if (port === undefined) unusedPorts.push(...await reservePorts());
    else if (await isFree(port)) return port;
  }
}

/** Returns "0", so that the server gets any free port, or a free port from a given range. */
export async function anyPort(): Promise<string> {
  return process.env.BALSA_TEST_PORTS === undefined ? "0" : String(await freePort());
}

/** Whether a server can listen on this port. */
export function isFree(port: number, host: string = "127.0.0.1"): Promise<boolean> {
  return new Promise((resolveFree) => {
    const server = createServer();
    server.on("error", () => resolveFree(false));
    server.listen(port, host, () => server.close(() => resolveFree(true)));
  });
}

/**
 * Returns the command that starts Balsa on `runtime`; undefined when the runtime is not installed.
 * Deno and Node.js run BALSA_TEST_PACKAGE if it is set, which starts much sooner than the source.
 */
export function balsaCommand(runtime: Runtime): readonly string[] | undefined {
  const bundle = runtime === "bun" ? undefined : process.env.BALSA_TEST_PACKAGE;
  const main = bundle === undefined ? join(ROOT, "cli/main.ts") : join(bundle, "balsa.js");
  if (runtime === "bun") return [bunPath(), main];
  if (runtime === "deno") {
    const deno = denoPath();
    return deno === undefined ? undefined : [deno, "run", "-A", main];
  }
  if (runtime === "node") {
    const node = nodePath();
    return node === undefined ? undefined : [node, main];
  }
  const binary = process.env.BALSA_BINARY ?? join(ROOT, "dist/balsa");
  return existsSync(binary) ? [binary] : undefined;
}

/**
 * The Bun executable itself, not a launcher script, so that signals to its process ID reach Bun.
 */
export function bunPath(): string {
  if (process.versions.bun !== undefined) return process.execPath;
  return join(ROOT, "node_modules/bun/bin/bun.exe");
}

function denoPath(): string | undefined {
  const system = platform() === "linux" ? `linux-${arch()}-glibc` : `${platform()}-${arch()}`;
  const path = join(ROOT, "node_modules/@deno", system, "deno");
  return existsSync(path) ? path : undefined;
}

let nodeVersion: string | undefined;

/**
 * Returns BALSA_NODE or the `node` on the PATH; undefined when its version is too old for Balsa.
 */
function nodePath(): string | undefined {
  const path = process.env.BALSA_NODE || "node";
  nodeVersion ??= spawnSync(path, ["--version"], { encoding: "utf8" }).stdout ?? "";
  return Number.parseInt(nodeVersion.slice(1)) >= 26 ? path : undefined;
}

/**
 * Starts `balsa serve` on free ports and waits until it is ready. Throws with its output when it
 * ends before that.
 */
export async function startBalsa(options: BalsaOptions = {}): Promise<Server> {
  const runtime = options.runtime ?? DEFAULT_RUNTIME;
  const command = balsaCommand(runtime);
  if (command === undefined) throw new Error(`Cannot start: no ${runtime} here`);
  const data = options.data ?? join(scratchDirectory(), "data");
  const attempts = 5;
  for (let attempt = 1;; attempt++) {
    const httpPort = options.http === false ? 0 : await freePort();
    const peerPort = await freePort();
    const words = [...(options.wrapper ?? []), ...command, "serve", "--data", data];
    if (!options.args?.includes("--port")) {
      // Beside a port for TLS or a Unix socket, 0 turns this port off.
      const mayBeOff = options.args?.some((arg) =>
        /^--(tls-port|https-port|unixsocket|config|include)/.test(arg)
      );
      words.push("--port", mayBeOff ? String(await freePort()) : await anyPort());
    }
    if (!options.args?.includes("--http-port")) words.push("--http-port", String(httpPort));
    if (!options.args?.includes("--peer-port")) words.push("--peer-port", String(peerPort));
    // A wrapper may limit or observe what a server does at its start.
    const env = { ...options.wrapper === undefined ? SERVER_TUNING : {}, ...options.env };
    const running = launch([...words, ...(options.args ?? [])], data, env);
    if (options.killAfterMs !== undefined) setTimeout(() => running.kill(), options.killAfterMs);
    try {
      await running.waitFor(/ready to accept connections/);
      const port = portOf(running.output());
      return { ...running.server, port, httpPort };
    } catch (error) {
      await running.server.kill9();
      if (attempt === attempts || !/in use|EADDRINUSE/i.test(running.output())) throw error;
    }
  }
}

/** Finds the RESP port in the redis-cli example that each start prints. */
function portOf(output: string): number {
  const match = /redis-cli[^\n]*-p (\d+)/.exec(output) ?? /resp[^\n]*?:(\d+)/i.exec(output);
  if (match === null) throw new Error(`Cannot find the RESP port in: ${output}`);
  return Number(match[1]);
}

/** Starts Redis 8.8, or a compatible `program`. It stores nothing unless `args` enable it. */
export async function startRedis(
  args: readonly string[] = [],
  program = referenceProgram(),
  env: Readonly<Record<string, string>> = {},
): Promise<Server> {
  const data = scratchDirectory();
  const attempts = 5;
  for (let attempt = 1;; attempt++) {
    const port = await freePort();
    const words = [program, "--port", String(port), "--bind", "127.0.0.1", "--dir", data];
    const running = launch([...words, "--save", "", ...args], data, env);
    try {
      await running.waitFor(/Ready to accept connections/);
      return { ...running.server, port, httpPort: 0 };
    } catch (error) {
      await running.server.kill9();
      if (attempt === attempts || !/in use/i.test(running.output())) throw error;
    }
  }
}

/** Whether a program is on the PATH. */
export function hasProgram(name: string): boolean {
  return (process.env.PATH ?? "").split(delimiter).some((folder) => existsSync(join(folder, name)));
}

/** Runs a command until it ends, and collects its output. */
export async function runToEnd(
  words: readonly string[],
  input = "",
  timeoutMs = RUN_TIMEOUT_MS,
): Promise<Exit & { readonly output: string }> {
  const running = launch(words, "", {}, input);
  const timer = setTimeout(() => running.kill(), timeoutMs);
  const exit = await running.server.exited;
  clearTimeout(timer);
  return { ...exit, output: running.output() };
}

/** A child process. */
export interface Launched {
  readonly server: Omit<Server, "port" | "httpPort">;
  output(): string;
  kill(): void;
  waitFor(pattern: RegExp): Promise<void>;
}

/**
 * The executable has no test switches. A process that needs one runs as BALSA_TEST_BINARY, which
 * `./compile.sh --for-tests` makes, or else from the source.
 */
export function withSwitches(
  words: readonly string[],
  env: Readonly<Record<string, string | undefined>>,
): readonly string[] {
  if (!(env.BALSA_TEST_CRASH || env.BALSA_TEST_LOG_BYTES || env.BALSA_TEST_BUN_SQLITE)) {
    return words;
  }
  const [binary] = balsaCommand("binary") ?? [];
  const instead = process.env.BALSA_TEST_BINARY ?? balsaCommand("bun")!;
  return words.flatMap((word) => word === binary ? instead : word);
}

/** Starts a child process, which ends with this process. */
export function launch(
  words: readonly string[],
  data: string,
  env: Readonly<Record<string, string>> | undefined,
  input?: string,
): Launched {
  // A node without credentials for S3 would ask the metadata service of the machine.
  const inherited = { ...process.env, ...OWN_VARIABLES, AWS_EC2_METADATA_DISABLED: "true" };
  const all = { ...PROCESS_TUNING, ...inherited, ...env };
  const [program, ...args] = withSwitches(words, all);
  const child = spawn(program, args, {
    cwd: ROOT,
    env: all,
    stdio: [input === undefined ? "ignore" : "pipe", "pipe", "pipe"],
  });
  children.add(child);
  if (input !== undefined) child.stdin?.end(Buffer.from(input, "latin1"));
  let text = "";
  const listeners = new Set<() => void>();
  const collect = (chunk: Uint8Array): void => {
    text += Buffer.from(chunk).toString("latin1");
    for (const listener of listeners) listener();
  };
  child.stdout?.on("data", collect);
  child.stderr?.on("data", collect);
  let ended: Exit | undefined;
  const exited = new Promise<Exit>((resolveExit) => {
    const finish = (exit: Exit): void => {
      ended = exit;
      children.delete(child);
      for (const listener of listeners) listener();
      resolveExit(exit);
    };
    child.on("error", (error) => {
      text += String(error);
      finish({ code: null, signal: "error" });
    });
    child.on("close", (code, signal) => finish({ code, signal }));
  });
  const output = (): string => text;
  const server = {
    pid: child.pid ?? 0,
    data,
    output,
    exited,
    stop: async (signal: "SIGTERM" | "SIGINT" = "SIGTERM"): Promise<Exit> => {
      child.kill(signal);
      const timer = setTimeout(() => child.kill("SIGKILL"), STOP_TIMEOUT_MS);
      const exit = await exited;
      clearTimeout(timer);
      return exit;
    },
    kill9: async (): Promise<void> => {
      child.kill("SIGKILL");
      await exited;
    },
  };
  const waitFor = (pattern: RegExp): Promise<void> =>
    new Promise((resolveWait, reject) => {
      const fail = (why: string): void => {
        listeners.delete(check);
        clearTimeout(timer);
        reject(new Error(`${words.join(" ")}: ${why}\n${text}`));
      };
      const timer = setTimeout(() => fail("not ready in time"), WAIT_TIMEOUT_MS);
      const check = (): void => {
        if (pattern.test(text)) {
          listeners.delete(check);
          clearTimeout(timer);
          resolveWait();
        } else if (ended !== undefined) fail(`ended (${ended.code ?? ended.signal})`);
      };
      listeners.add(check);
      check();
    });
  return { server, output, kill: () => child.kill("SIGKILL"), waitFor };
}

/** The resident memory of a process in bytes. */
export function residentBytes(pid: number): number {
  const match = /VmRSS:\s+(\d+) kB/.exec(readFileSync(`/proc/${pid}/status`, "latin1"));
  return match === null ? 0 : Number(match[1]) * 1024;
}

/** The CPU time of a process in seconds, user and system. */
export function cpuSeconds(pid: number): number {
  const stat = readFileSync(`/proc/${pid}/stat`, "latin1");
  const fields = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
  const ticksPerSecond = 100;
  return (Number(fields[11]) + Number(fields[12])) / ticksPerSecond;
}

export function sleep(milliseconds: number): Promise<void> {
  return new Promise((wake) => setTimeout(wake, milliseconds));
}

/** Calls `probe` repeatedly until it returns true. Throws after `timeoutMs`. */
export async function until(
  probe: () => boolean | Promise<boolean>,
  what: string,
  timeoutMs = WAIT_TIMEOUT_MS,
  intervalMs = 20,
): Promise<void> {
  const end = Date.now() + timeoutMs;
  const notice = setTimeout(() => console.error(`Still waiting for: ${what}`), LONG_WAIT_MS);
  try {
    while (!(await probe())) {
      if (Date.now() > end) throw new Error(`Timed out after ${timeoutMs} ms waiting for: ${what}`);
      await sleep(intervalMs);
    }
  } finally {
    clearTimeout(notice);
  }
}
