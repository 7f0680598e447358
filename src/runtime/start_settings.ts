import { Buffer } from "node:buffer";
import { spawnSync } from "node:child_process";
import { readdirSync, readFileSync, readlinkSync, writeFileSync } from "node:fs";
import { totalmem } from "node:os";
import process from "node:process";
import { addressOf, callC } from "./c_library.ts";
import { raiseDescriptorLimit } from "./descriptors.ts";
import { FILE_READS_MAX } from "./file_reads.ts";
import { bunHeapOptions, denoHeapOptions } from "./garbage.ts";
import { IS_AOT, RUNTIME_NAME } from "./runtime.ts";
import { isDenoExecutable } from "./self_command.ts";

type Variables = Readonly<Record<string, string>>;

const BUN_SERVER: Variables = {
  // The default is one file I/O thread per processor. The threads start on demand.
  UV_THREADPOOL_SIZE: String(FILE_READS_MAX + 2),
};
export const DENO_SERVER: Variables = {
  // By default a busy event loop polls its sockets only in every 61st iteration, which triples the
  // p99 latency.
  DENO_TOKIO_EVENT_INTERVAL: "1",
  // glibc gives each thread an arena, and `malloc_trim` does not return its free end: about 10 MB
  // for each arena that a worker has used. `mallopt` would come after the first threads start.
  MALLOC_ARENA_MAX: "1",
};
/** Makes Deno size its heap for its cgroup. Otherwise it would be killed in a small container. */
const DENO_LIMITED: Variables = { DENO_USE_CGROUPS: "1" };
/**
 * The environment variable that carries the process name across `execve`. The name differs from the
 * executable's if the program was started through a symbolic link.
 */
const PROCESS_NAME = "_BALSA_PROCESS_NAME";
const F_SETFD = 2;

/** Keeps buffers alive. C holds only their addresses, which does not prevent garbage collection. */
const pinnedBuffers: ArrayBufferView[] = [];

/**
 * Re-executes this process with the environment variables that the runtime reads only at its start.
 * The process keeps its id, name and inherited files. Returns only if all variables are already
 * set, or the process cannot be re-executed.
 */
export function applyStartSettings(isServer: boolean): void {
  if (isServer && isDenoExecutable()) raiseDescriptorLimit();
  if (process.platform !== "linux") return;
  try {
    const { env } = process;
    if (env[PROCESS_NAME]?.startsWith(`${process.pid} `)) {
      return writeFileSync("/proc/self/comm", env[PROCESS_NAME].replace(/^\d+ /, ""));
    }
    const wanted = variablesFor(isServer);
    if (Object.keys(wanted).every((name) => env[name] !== undefined)) return;
    const name = readFileSync("/proc/self/comm", "utf8").trimEnd();
    replaceProcess({
      ...withoutRefusedOptions(wanted),
      ...env,
      [PROCESS_NAME]: `${process.pid} ${name}`,
    });
  } catch {
    // There is no /proc, or Deno is missing a permission.
  }
}

/** The environment variables with which a server runs on Bun. */
export function bunServerVariables(): Variables {
  return { ...BUN_SERVER, ...bunHeapOptions() };
}

function variablesFor(isServer: boolean): Variables {
  // A pending signal of Bun's profiler would end the new process.
  const isProfiled = process.execArgv.some((flag) => flag.startsWith("--cpu-prof"));
  if (RUNTIME_NAME === "bun") return isServer && !isProfiled ? bunServerVariables() : {};
  if (RUNTIME_NAME !== "deno") return {};
  const isLimited = (process.constrainedMemory() || Infinity) < totalmem();
  // An executable ignores DENO_V8_FLAGS, and has the options compiled in.
  return {
    ...isServer && !isDenoExecutable() ? denoHeapOptions() : {},
    ...isServer ? DENO_SERVER : {},
    ...isLimited ? DENO_LIMITED : {},
  };
}

function replaceProcess(env: Readonly<Record<string, string | undefined>>): void {
  const variables = Object.entries(env).map(([name, value]) => `${name}=${value}\0`).join("");
  const execveArguments = [
    pin(Buffer.from(`${process.execPath}\0`)),
    stringList(readFileSync("/proc/self/cmdline")),
    stringList(Buffer.from(variables)),
  ];
  // Clear close-on-exec, or Bun would lose inherited files such as the pipe of `--config <(…)`.
  const files = RUNTIME_NAME === "bun"
    ? readdirSync("/proc/self/fd").map(Number).filter(mayBeInherited)
    : [];
  if (files.length > 0) callC("fcntl", ["i32", "i32", "i32"], files.map((fd) => [fd, F_SETFD, 0]));
  callC("execve", ["u64", "u64", "u64"], [execveArguments]);
}

/**
 * Whether a descriptor may be an inherited file, and not a standard stream or the runtime's own.
 */
function mayBeInherited(fd: number): boolean {
  try {
    return fd > 2 &&
      !/^(anon_inode:|\/dev\/urandom|\/proc\/)/.test(readlinkSync(`/proc/self/fd/${fd}`));
  } catch {
    // This was the descriptor of the directory listing itself.
    return false;
  }
}

/** The address of a C array of strings. Each of `strings` ends with a NUL. */
function stringList(strings: Uint8Array): number {
  const start = pin(strings);
  const starts = [...strings.keys()].filter((at) => at === 0 || strings[at - 1] === 0);
  return pin(new BigUint64Array([...starts.map((at) => BigInt(start + at)), 0n]));
}

/** Returns the address of a buffer, and keeps the buffer alive at that address. */
function pin(view: ArrayBufferView): number {
  // A small array may move until its buffer is used.
  pinnedBuffers.push(new Uint8Array(view.buffer, view.byteOffset, view.byteLength));
  return addressOf(pinnedBuffers.at(-1)!);
}

const JSC_PREFIX = "BUN_JSC_";
/**
 * The Bun version that is known to accept the options, so that no child process needs to try them.
 */
const KNOWN_VERSION = "1.5.0";
const TIMEOUT_MS = 10_000;

/**
 * Removes the JavaScriptCore options, with a warning, if this Bun does not start with them. Bun
 * exits on an unknown option, and any release may remove an option.
 */
export function withoutRefusedOptions(
  variables: Readonly<Record<string, string>>,
): Readonly<Record<string, string>> {
  const options = Object.keys(variables).filter((name) => name.startsWith(JSC_PREFIX));
  if (options.length === 0 || process.versions.bun === KNOWN_VERSION) return variables;
  // With BUN_BE_BUN, an executable behaves as Bun itself, unless it was compiled ahead of time. It
  // runs in the root directory, so that it finds no bunfig.toml.
  const { status } = spawnSync(process.execPath, IS_AOT ? ["version"] : ["--eval", "0"], {
    env: { ...variables, BUN_BE_BUN: "1", LD_LIBRARY_PATH: process.env.LD_LIBRARY_PATH },
    cwd: "/",
    stdio: "ignore",
    timeout: TIMEOUT_MS,
  });
  if (status === 0) return variables;
  console.error(`balsa: this Bun does not start with ${options.join(", ")}: using its default`);
  return Object.fromEntries(Object.entries(variables).filter(([name]) => !options.includes(name)));
}
