import type { Bytes } from "../../base/bytes.ts";
import { scopedName, type TenantId } from "../../storage/databases.ts";

/** A script is expected to change nothing after this many runs in a row without an effect. */
const IDLE_RUNS_MIN = 3;
/**
 * A script that fails a trial, and then has no effect in the log either, may call a command that
 * has no no-op check. Its next trial waits for this many more runs.
 */
const RETRY_RUNS = 16;
const SCRIPTS_MAX = 1000;
/** The name of a function may have any length. */
const NAME_BYTES_MAX = 256;

/**
 * Predicts which scripts and functions will change nothing, from their last runs for the clients of
 * this node. A prediction decides only whether a script is first tried as a read.
 */
export class IdleScripts {
  /** The number of runs without an effect, by the tenant and the SHA-1 or function name. */
  readonly #idleRuns = new Map<Bytes, number>();

  get isEmpty(): boolean {
    return this.#idleRuns.size === 0;
  }

  has(tenant: TenantId, name: Bytes): boolean {
    return (this.#idleRuns.get(keyOf(tenant, name)) ?? 0) >= IDLE_RUNS_MIN;
  }

  recordLoggedRun(tenant: TenantId, name: Bytes, hasEffect: boolean): void {
    if (hasEffect) {
      if (!this.isEmpty) this.#idleRuns.delete(keyOf(tenant, name));
    } else if (name.length <= NAME_BYTES_MAX) {
      const key = keyOf(tenant, name);
      this.#set(key, (this.#idleRuns.get(key) ?? 0) + 1);
    }
  }

  recordFailedTrial(tenant: TenantId, name: Bytes): void {
    this.#set(keyOf(tenant, name), -RETRY_RUNS);
  }

  #set(key: Bytes, runs: number): void {
    if (this.#idleRuns.size >= SCRIPTS_MAX && !this.#idleRuns.has(key)) this.#idleRuns.clear();
    this.#idleRuns.set(key, runs);
  }
}

function keyOf(tenant: TenantId, name: Bytes): Bytes {
  return scopedName(tenant, name.toLowerCase());
}
