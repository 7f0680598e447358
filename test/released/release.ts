// Runs the code of a release, which comes from the history of the repository.
import { execFileSync, spawnSync } from "node:child_process";
import { existsSync, realpathSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { testWhere } from "../machine.ts";
import { bunPath, ROOT, scratchDirectory } from "../system/harness.ts";
import { FIRST_RELEASE, type Release } from "./table.ts";

export const hasRelease =
  spawnSync("git", ["cat-file", "-e", FIRST_RELEASE.commit], { cwd: ROOT }).status === 0;

/** `test` for tests that run a release. */
export const testWithRelease = testWhere(
  hasRelease,
  `the commit ${FIRST_RELEASE.commit}: git fetch --unshallow`,
);

/** By commit: the directory that `programOf` has extracted it to. */
const checkouts = new Map<string, string>();

/** The command that runs a release. */
export function programOf({ commit }: Release): string[] {
  if (!existsSync(checkouts.get(commit) ?? "")) checkouts.set(commit, checkOut(commit));
  return [bunPath(), join(checkouts.get(commit)!, "cli/main.ts")];
}

/** Extracts a commit, without these archives, into a temporary directory, and returns that. */
export function checkOut(commit = FIRST_RELEASE.commit): string {
  const root = scratchDirectory();
  const archive = join(root, "source.tar");
  execFileSync("git", ["archive", "-o", archive, commit, ":!test/released"], { cwd: ROOT });
  execFileSync("tar", ["-xf", archive, "-C", root]);
  symlinkSync(realpathSync(join(ROOT, "node_modules")), join(root, "node_modules"));
  return root;
}
