import { existsSync } from "node:fs";
import { homedir } from "node:os";
import { join } from "node:path";

/** Where .ci/install puts the program. */
const PREFIX = join(
  process.env.XDG_CACHE_HOME ?? join(homedir(), ".cache"),
  "balsa-ci/redis-server-8.8",
);

/**
 * Returns the path of redis-server 8.8, the reference for all comparisons: $REDIS8, or the one that
 * .ci/run has installed. Throws if there is none.
 */
export function referenceProgram(): string {
  const program = process.env.REDIS8 || join(PREFIX, "bin/redis-server");
  if (existsSync(program)) return program;
  throw new Error(
    `Cannot compare with Redis 8.8: ${program} does not exist. Set REDIS8 to its redis-server, or ` +
      `run: micromamba create --prefix ${PREFIX} --channel conda-forge redis-server=8.8`,
  );
}
