// The files of the repository, also in a copy that has no .git, or on a machine without Git.
import { spawnSync } from "node:child_process";
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

/** The root directory of the repository. */
export const ROOT: string = fileURLToPath(new URL("..", import.meta.url).href);

/** Returns the files that are not ignored, committed or not. Paths have "/" on every system. */
export function repositoryFiles(): string[] {
  const args = ["ls-files", "--cached", "--others", "--exclude-standard"];
  const git = existsSync(join(ROOT, ".git"))
    ? spawnSync("git", args, { cwd: ROOT, encoding: "utf8" })
    : undefined;
  if (git?.status !== 0) return filesWithoutGit();
  return git.stdout.trim().split("\n").filter((path) => existsSync(join(ROOT, path)));
}

/** Walks the directories. It reads only the top .gitignore, and no negated patterns. */
function filesWithoutGit(): string[] {
  const ignored = [".git", ...readFileSync(join(ROOT, ".gitignore"), "utf8").match(/^[^#\s]+/gm)!]
    .map((line) => line.replace(/\/$/, ""))
    .map((line) => new Bun.Glob(line.startsWith("/") ? line.slice(1) : `**/${line}`));
  const walk = (folder: string): string[] =>
    readdirSync(join(ROOT, folder), { withFileTypes: true }).flatMap((entry) => {
      const path = folder + entry.name;
      if (ignored.some((glob) => glob.match(path))) return [];
      return entry.isDirectory() ? walk(`${path}/`) : [path];
    });
  return walk("").sort();
}
