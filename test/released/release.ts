// Runs the code of a release, which comes from the history of the repository.
import { execFileSync, spawnSync } from "node:child_process";
import { realpathSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { testWhere } from "../machine.ts";
import { ROOT, scratchDirectory } from "../system/harness.ts";

/** The last release that stored elements in rows. */
export const RELEASE = "2f0abcb";

export const hasRelease = spawnSync("git", ["cat-file", "-e", RELEASE], { cwd: ROOT }).status === 0;

/** `test` for tests that run the release. */
export const testWithRelease = testWhere(
  hasRelease,
  `the commit ${RELEASE}: git fetch --unshallow`,
);

/** Extracts a commit into a temporary directory, and returns that. */
export function checkOut(commit = RELEASE): string {
  const root = scratchDirectory();
  const archive = join(root, "source.tar");
  execFileSync("git", ["archive", "-o", archive, commit], { cwd: ROOT });
  execFileSync("tar", ["-xf", archive, "-C", root]);
  symlinkSync(realpathSync(join(ROOT, "node_modules")), join(root, "node_modules"));
  return root;
}
