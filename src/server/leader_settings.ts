import type { Bytes } from "../base/bytes.ts";
import { SETTINGS_NAME } from "../commands/config/change.ts";
import type { ConfigStore } from "../commands/config/store.ts";
import { COMMAND_MEMORY_IN_EFFECT } from "../commands/memory_limit.ts";
import { RENAMED_IN_EFFECT, type RenamedCommands, renamedText } from "../commands/renamed.ts";
import { DATABASES_IN_EFFECT, type SettingsTable } from "../storage/metadata/settings.ts";
import { POP_DELIVERY_OF_LEADER, POP_DELIVERY_UNLOGGED } from "./features/pops/mode.ts";
import type { CommandLimit } from "./writes/command_limit.ts";
import type { Writes } from "./writes/writes.ts";

export interface LeaderSettingsOptions {
  readonly config: Pick<ConfigStore, "number" | "text">;
  readonly renamedCommands?: RenamedCommands;
  readonly commandLimit: Pick<CommandLimit, "wantedBytes">;
  readonly settings: SettingsTable;
  readonly writes: Pick<Writes, "proposeOwn">;
  /** Whether entries of earlier leaders may still have to be applied. */
  readonly isBehind: () => boolean;
  /** Asks for another turn of the loop, in which `propose` is called. */
  readonly schedule: () => void;
}

/**
 * Replicates the leader's `command-memory-limit`, `databases`, `rename-command` and `pop-delivery`.
 * Each node has its own values, but the results of logged commands depend on them, and must be
 * equal on all nodes. So a leader writes its values to the log, and commands use the logged values.
 */
export class LeaderSettings {
  readonly #options: LeaderSettingsOptions;
  /** The values that this leader has proposed, applied or not. */
  readonly #proposed = new Map<Bytes, Bytes>();
  #isLeader = false;
  /** Whether `propose` must compare this leader's values with the logged ones. */
  #isDue = false;

  constructor(options: LeaderSettingsOptions) {
    this.#options = options;
  }

  /** Whether SELECT still refuses databases that this leader is about to add. */
  get isPending(): boolean {
    const { config, settings } = this.#options;
    return this.#isLeader && config.number("databases") > settings.databaseCount;
  }

  roleChanged(isLeader: boolean): void {
    this.#isLeader = isLeader;
    this.#isDue = isLeader;
    this.#proposed.clear();
  }

  /** Call when one of the values may have changed. */
  review(): void {
    if (!this.#isLeader || this.#changes().length === 0) return;
    this.#isDue = true;
    this.#options.schedule();
  }

  /** Proposes the values that the log does not have. Returns false if the call must be repeated. */
  propose(): boolean {
    if (!this.#isDue) return true;
    const changes = this.#changes();
    const { writes } = this.#options;
    if (changes.length > 0 && !writes.proposeOwn([SETTINGS_NAME, ...changes.flat()])) return false;
    for (const [name, value] of changes) this.#proposed.set(name, value);
    // An unapplied entry of an earlier leader may still change a value, so compare again later.
    this.#isDue = this.#options.isBehind();
    return true;
  }

  /** This leader's values that differ from the logged ones. */
  #changes(): [name: Bytes, value: Bytes][] {
    const { config, renamedCommands, commandLimit, settings } = this.#options;
    const changes: [Bytes, Bytes][] = [];
    const compare = (name: Bytes, initial: Bytes, wanted: (logged: Bytes) => Bytes | number) => {
      const logged = this.#proposed.get(name) ?? settings.find(name) ?? initial;
      const value = String(wanted(logged));
      if (value !== logged) changes.push([name, value]);
    };
    compare(COMMAND_MEMORY_IN_EFFECT, "Infinity", (bytes) => commandLimit.wantedBytes(+bytes));
    // The number of databases only grows.
    const databases = config.number("databases");
    compare(
      DATABASES_IN_EFFECT,
      `${settings.databaseCount}`,
      (count) => Math.max(+count, databases),
    );
    compare(RENAMED_IN_EFFECT, "", () => renamedText(renamedCommands));
    compare(POP_DELIVERY_OF_LEADER, POP_DELIVERY_UNLOGGED, () => config.text("pop-delivery"));
    return changes;
  }
}
