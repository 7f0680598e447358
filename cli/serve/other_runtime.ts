import { spawn, spawnSync } from "node:child_process";
import { existsSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import process from "node:process";
import { isBunExecutable } from "../../src/runtime/self_command.ts";
import { isSqliteNewEnough } from "../../src/runtime/sqlite_version.ts";
import { passHangup, STOP_AT_STDIN_END } from "./stop_signals.ts";

/**
 * A program that can run a node when this runtime's SQLite is too old, as Apple's is for Bun on
 * macOS.
 */
interface Runtime {
  readonly program: string;
  /** The arguments before a line of JavaScript. */
  readonly evalArgs: readonly string[];
  /** The arguments before a script file. */
  readonly runArgs: readonly string[];
}

const DENO = { evalArgs: ["eval"], runArgs: ["run", "--allow-all", "--quiet"] };
const NODE = { evalArgs: ["--input-type=module", "--eval"], runArgs: [] };
/** Prints the version of SQLite, and whether the runtime accepts TypeScript. */
const PROBE = "import { DatabaseSync } from 'node:sqlite'; import process from 'node:process';" +
  "const { v } = new DatabaseSync(':memory:').prepare('SELECT sqlite_version() AS v').get();" +
  "console.log(v, Boolean(process.versions.deno || process.features.typescript));";
const PROBE_MS_MAX = 20_000;

/**
 * Returns the command that runs `script` on the first installed runtime with a new enough SQLite.
 */
export function findOtherRuntime(
  script: string,
  runtimes: readonly Runtime[] = candidateRuntimes(script),
): readonly string[] | undefined {
  for (const { program, evalArgs, runArgs } of runtimes) {
    const { stdout } = spawnSync(program, [...evalArgs, PROBE], {
      encoding: "utf8",
      timeout: PROBE_MS_MAX,
    });
    const [version, readsTypes] = (stdout ?? "").trim().split(" ");
    const canRunScript = readsTypes === "true" || !script.endsWith(".ts");
    if (isSqliteNewEnough(version) && canRunScript) return [program, ...runArgs, script];
  }
  return undefined;
}

/** Returns the Deno that `npm install` adds to the source, then the runtimes on the PATH. */
function candidateRuntimes(script: string): Runtime[] {
  if (isBunExecutable()) return [];
  const bundledDeno = join(dirname(resolve(script)), "../node_modules/.bin/deno");
  const onPath = [{ program: "node", ...NODE }, { program: "deno", ...DENO }];
  return existsSync(bundledDeno) ? [{ program: bundledDeno, ...DENO }, ...onPath] : onPath;
}

/** Runs a command on the other runtime until it exits. Returns the exit code. */
export function runElsewhere(
  [program, ...runtimeArgs]: readonly string[],
  args: readonly string[],
): number {
  return spawnSync(program, [...runtimeArgs, ...args], { stdio: "inherit" }).status ?? 1;
}

/** Runs `balsa serve` on the other runtime until `stopping` settles. Resolves to the exit code. */
export function serveElsewhere(
  [program, ...runtimeArgs]: readonly string[],
  args: readonly string[],
  stopping: Promise<unknown>,
): Promise<number> {
  const child = spawn(program, [...runtimeArgs, ...args], {
    // The child stops when its standard input ends, also when this process is killed.
    env: { ...process.env, [STOP_AT_STDIN_END]: "1" },
    stdio: ["pipe", "inherit", "inherit"],
  });
  child.stdin.on("error", () => {}); // the process may have ended already
  process.on("SIGHUP", () => passHangup(child));
  void stopping.then(() => child.stdin.end());
  return new Promise((resolve, reject) => {
    child.on("error", reject);
    child.on("close", (code) => resolve(code ?? 1));
  });
}
