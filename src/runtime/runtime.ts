import process from "node:process";

/** The runtimes that Balsa supports. */
export type RuntimeName = "bun" | "deno" | "node";

export const RUNTIME_NAME: RuntimeName = runtimeName();

/** `./compile.sh --aot` defines it. */
declare const BALSA_IS_AOT: true | undefined;

/** Whether Bun has compiled this program ahead of time. It then has no JIT compiler. */
export const IS_AOT: boolean = typeof BALSA_IS_AOT !== "undefined";

/** The version of the runtime, such as "1.5.0", or "1.5.0+aot" if compiled ahead of time. */
export const RUNTIME_VERSION: string = (process.versions[RUNTIME_NAME] ?? "unknown") +
  (IS_AOT ? "+aot" : "");

function runtimeName(): RuntimeName {
  if (process.versions.bun !== undefined) return "bun";
  if (process.versions.deno !== undefined) return "deno";
  return "node";
}
