// What goes into each build.
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { deployFiles } from "../../cli/init/deploy_files.ts";

/** The root directory of the repository. */
export const ROOT: string = fileURLToPath(new URL("../..", import.meta.url).href);

/** The files from which the threads of a node start. */
export const WORKERS: readonly string[] = readdirSync(join(ROOT, "src"), {
  recursive: true,
  encoding: "utf8",
}).filter((path) => path.endsWith("_worker.ts")).sort().map((path) => join(ROOT, "src", path));

/** Loaded at run time, and only where the runtime's own SQLite is too old. */
export const EXTERNAL = "better-sqlite3";

/** The constants of a build. One for tests keeps the switches of src/base/test_switch.ts. */
export function constantsOf(isForTests: boolean): Record<string, string> {
  return {
    BALSA_DEPLOY_FILES: JSON.stringify(deployFiles()),
    ...isForTests ? {} : { BALSA_IS_BUILT: "true" },
  };
}
