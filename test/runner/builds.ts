// Builds the programs that tests start as servers.
import { spawnSync } from "node:child_process";
import { join } from "node:path";
import process from "node:process";
import { ROOT } from "../repository.ts";

const COMPILE = ["./compile.sh", "--with", "bun"];

/** Each build, by the variable that gives its path to the tests. */
const BUILDS = {
  BALSA_BINARY: { path: "dist/balsa", command: COMPILE },
  BALSA_TEST_BINARY: { path: "dist/test-balsa", command: [...COMPILE, "--for-tests"] },
  BALSA_TEST_AOT: {
    path: "dist/aot-balsa",
    command: [...COMPILE, "--aot", "--output", "dist/aot-balsa"],
  },
  BALSA_TEST_PACKAGE: {
    path: "dist/test-package",
    command: [process.execPath, "deploy/package/build.ts", "dist/test-package", "--for-tests"],
  },
} as const;

const built = new Set<string>();

/** Returns the path in the variable, or else builds the program, once. Throws if that fails. */
export function build(variable: keyof typeof BUILDS): string {
  const given = process.env[variable];
  if (given !== undefined) return given;
  const { path, command: [program, ...args] } = BUILDS[variable];
  if (!built.has(path)) {
    const startMs = performance.now();
    const { status, stdout, stderr } = spawnSync(program, args, { cwd: ROOT, encoding: "utf8" });
    if (status !== 0) throw new Error(`Cannot build ${path}:\n${stdout}${stderr}`);
    console.log(`built  ${path} (${Math.round((performance.now() - startMs) / 1000)} s)`);
    built.add(path);
  }
  return join(ROOT, path);
}
