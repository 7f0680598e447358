import { spawnSync } from "node:child_process";
import { cpSync, mkdtempSync, readdirSync, readFileSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, join } from "node:path";
import { fileURLToPath } from "node:url";

/** The project's own folder. */
export const ROOT = fileURLToPath(new URL("../../..", import.meta.url).href);

/** A copy of the program for planted bugs. It is removed at the end of the process. */
export class ScratchCopy {
  readonly path = mkdtempSync(join(tmpdir(), "balsa-mutants-"));
  /** The files that the last patch has changed. */
  #patched: string[] = [];

  /** `folders`: the folders needed besides src/. */
  constructor(folders: readonly string[]) {
    for (const folder of ["src", ...folders]) {
      cpSync(join(ROOT, folder), join(this.path, folder), { recursive: true });
    }
    cpSync(join(ROOT, "package.json"), join(this.path, "package.json"));
    symlinkSync(join(ROOT, "node_modules"), join(this.path, "node_modules"));
    // A repository of its own, so that patches apply to the copy and to nothing else.
    spawnSync("git", ["init", "--quiet"], { cwd: this.path });
  }

  /** Plants one bug, and no other. Returns why it does not apply, or undefined. */
  plant(patch: string): string | undefined {
    for (const file of this.#patched) cpSync(join(ROOT, file), join(this.path, file));
    const files = readFileSync(patch, "utf8").matchAll(/^--- a\/(\S+)/gm);
    this.#patched = [...files].map(([, file]) => file);
    const applied = spawnSync("git", ["apply", patch], { cwd: this.path, encoding: "utf8" });
    if (applied.status !== 0) this.#patched = [];
    return applied.status === 0 ? undefined : applied.stderr;
  }

  remove(): void {
    rmSync(this.path, { recursive: true, force: true });
  }
}

/** Returns git's message if a patch does not apply to the program as it is, or undefined. */
export function problemOf(patch: string): string | undefined {
  const { status, stderr } = spawnSync("git", ["apply", "--check", patch], {
    cwd: ROOT,
    encoding: "utf8",
  });
  return status === 0 ? undefined : stderr;
}

/** The patches below a folder, by name; only the `wanted` ones, if there are any. */
export function patchesIn(
  folder: string,
  wanted: readonly string[],
): (readonly [name: string, path: string])[] {
  const patches = readdirSync(join(ROOT, folder), { recursive: true, encoding: "utf8" })
    .filter((file) => file.endsWith(".patch")).sort()
    .map((file) => [basename(file, ".patch"), join(ROOT, folder, file)] as const)
    .filter(([name]) => wanted.length === 0 || wanted.includes(name));
  const unknown = wanted.filter((each) => !patches.some(([name]) => name === each));
  if (unknown.length > 0) throw new Error(`There is no patch ${unknown.join(", ")} in ${folder}`);
  return patches;
}
