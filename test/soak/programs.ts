// The builds of Balsa that a run tests.
import { execFileSync } from "node:child_process";
import { existsSync } from "node:fs";
import { join, resolve } from "node:path";
import { denoHeapOptions } from "../../src/runtime/garbage.ts";
import { balsaCommand, bunPath, ROOT, scratchDirectory } from "../system/harness.ts";

export interface Program {
  readonly name: string;
  readonly command: readonly string[];
  readonly env: Readonly<Record<string, string>>;
}

/** Returns only the named executables and package. If none is named, builds all three. */
export function programsOf(binary?: string, bundle?: string, aot?: string): Program[] {
  if (!binary && !bundle && !aot) {
    [binary, bundle, aot] = ["balsa", "package", "balsa"].map((name) =>
      join(scratchDirectory(), name)
    );
    execFileSync(join(ROOT, "compile.sh"), ["--with", "bun", "--aot", "--output", aot]);
    execFileSync(join(ROOT, "compile.sh"), ["--with", "bun", "--output", binary]);
    execFileSync(bunPath(), ["deploy/package/build.ts", bundle], { cwd: ROOT });
  }
  const programs: Program[] = [];
  if (binary) programs.push({ name: "the executable", command: [existing(binary)], env: {} });
  if (aot) programs.push({ name: "the executable of --aot", command: [existing(aot)], env: {} });
  if (bundle) {
    const deno = balsaCommand("deno")?.slice(0, -1);
    if (deno === undefined) throw new Error("Cannot find Deno: run npm install");
    const main = existing(bundle.endsWith(".js") ? bundle : join(bundle, "balsa.js"));
    // compile.sh builds these options into Deno's executable.
    programs.push({
      name: "the package on Deno",
      command: [...deno, main],
      env: denoHeapOptions(true),
    });
  }
  return programs;
}

function existing(path: string): string {
  if (!existsSync(path)) throw new Error(`Cannot find ${path}`);
  return resolve(path);
}
