// What this machine offers for tests: runtimes, programs and permissions.
import { describe, test } from "bun:test";
import { balsaCommand, DEFAULT_RUNTIME, hasProgram, type Runtime } from "./system/harness.ts";
import { IS_EXHAUSTIVE, oneOf } from "./sample.ts";

/** Whether tests run on each runtime, as they do in the gate and the long tier. */
export const RUNS_ALL = process.env.BALSA_TEST_ALL === "1";

/** A runtime for a test. */
export interface Turn {
  readonly runtime: Runtime;
  /** The command that runs a script; empty for the compiled program. */
  readonly script: readonly string[];
  readonly isMissing: boolean;
  /** The suffix for the test's title: the runtime, and the reason if the test is skipped. */
  readonly title: string;
}

const HOW_TO_GET: Readonly<Record<Runtime, string>> = {
  bun: "npm install",
  deno: "npm install",
  node: "BALSA_NODE=FILE, a Node.js 26 or newer",
  binary: "./compile.sh",
};

/** Bun only, or all runtimes with RUNS_ALL, where the executable stands for Bun. */
export const TURNS = turnsOf(DEFAULT_RUNTIME);

/** The runtimes that can run a script. */
export const SCRIPT_TURNS = turnsOf("bun");

/** For a test whose subject is no difference of runtimes: Bun or Deno, as `name` selects. */
export function spreadTurns(name: string): readonly Turn[] {
  return IS_EXHAUSTIVE ? TURNS : oneOf(TURNS.slice(0, 2), name);
}

/** Within a loop over TURNS, declares a test that does not depend on the runtime: in one turn. */
export function testInFirstTurn(
  runtime: Runtime,
): (title: string, run: () => Promise<void>) => void {
  return runtime === TURNS[0].runtime ? test : () => {};
}

function turnsOf(first: Runtime): readonly Turn[] {
  const runtimes: readonly Runtime[] = RUNS_ALL
    ? [first === "deno" ? "bun" : first, "deno", "node"]
    : ["bun"];
  return [...new Set(runtimes)].map(turnOf);
}

function turnOf(runtime: Runtime): Turn {
  const command = balsaCommand(runtime);
  return {
    runtime,
    script: command?.slice(0, -1) ?? [],
    isMissing: command === undefined,
    title: command === undefined ? `${runtime} (skipped without ${HOW_TO_GET[runtime]})` : runtime,
  };
}

/** Servers and their tools, by the variable that has the path of the executable. */
const SERVERS = {
  REDIS8: "Redis 8.8",
  VALKEY: "Valkey",
  WEED: "SeaweedFS",
  HELM: "Helm",
  KUBE_APISERVER: "kube-apiserver",
  KUBECTL: "kubectl",
  ETCD: "etcd",
  PROMTOOL: "promtool",
  ACTIONLINT: "actionlint",
} as const;

export type ServerVariable = keyof typeof SERVERS;

/** Returns the path of a server's executable; "" if its variable is not set. */
export function serverPath(variable: ServerVariable): string {
  return process.env[variable] ?? "";
}

/** `test` for tests that run these servers. A wrong path is a failure, not a skip. */
export function testWithServer(...variables: readonly ServerVariable[]): typeof test {
  return testWhere(...serverRequirement(variables));
}

/** `describe` for tests that run these servers. */
export function describeWithServer(...variables: readonly ServerVariable[]): typeof describe {
  return describeWhere(...serverRequirement(variables));
}

function serverRequirement(variables: readonly ServerVariable[]): [boolean, string] {
  const missing = variables.filter((variable) => serverPath(variable) === "");
  const names = missing.map((variable) => `${SERVERS[variable]} in $${variable}`).join(" and ");
  return [missing.length === 0, `${names}, which .ci/long installs`];
}

/** `test` for tests that need a program on the PATH. */
export function testWith(program: string): typeof test {
  return testWhere(hasProgram(program), program);
}

/** `describe` for tests that need a program on the PATH. */
export function describeWith(program: string): typeof describe {
  return describeWhere(hasProgram(program), program);
}

/** Whether the system has signals, Unix sockets and file modes. Windows has none of them. */
export const IS_POSIX: boolean = process.platform !== "win32";

/** `test` for tests that need signals, Unix sockets or file modes. */
export const testOnPosix: typeof test = testWhere(IS_POSIX, "a POSIX system");

/** `test` if the requirement is met. Otherwise skips the test, with the reason in its title. */
export function testWhere(isMet: boolean, requirement: string): typeof test {
  return isMet ? test : skipWithout(requirement, test.skip) as typeof test;
}

/** `describe` if the requirement is met. Otherwise skips its tests, with the reason. */
export function describeWhere(isMet: boolean, requirement: string): typeof describe {
  return isMet ? describe : skipWithout(requirement, describe.skip) as typeof describe;
}

interface Register {
  (title: string, ...rest: never[]): unknown;
  each(table: never): (title: string, ...rest: never[]) => unknown;
}

function skipWithout(requirement: string, skip: unknown): unknown {
  const register = skip as Register;
  const titled = (title: string) => `${title} (skipped without ${requirement})`;
  return Object.assign((title: string, ...rest: never[]) => register(titled(title), ...rest), {
    each: (table: never) => (title: string, ...rest: never[]) =>
      register.each(table)(titled(title), ...rest),
  });
}
