import type { Bytes } from "../../base/bytes.ts";
import { SETTINGS_NAME } from "../../commands/config/change.ts";
import type { ConfigStore } from "../../commands/config/store.ts";
import { RENAMED_IN_EFFECT, type RenamedCommands, renamedText } from "../../commands/renamed.ts";
import { SINCE } from "../../state_versions.ts";
import { DATABASES_IN_EFFECT, type SettingsTable } from "../../storage/metadata/settings.ts";
import type { StateVersions, StateVersionsOptions } from "./state_versions.ts";

export interface LeaderSettingsOptions extends Pick<StateVersionsOptions, "writes"> {
  readonly config: Pick<ConfigStore, "number">;
  readonly renamedCommands?: RenamedCommands;
  readonly settings: SettingsTable;
  readonly versions: Pick<StateVersions, "upcoming" | "attainable">;
}

/**
 * Brings the settings of a leader's start into the log where writes depend on them: MOVE, SWAPDB and
 * scripts on `databases`, and scripts on `rename-command`.
 */
export class LeaderSettings {
  readonly #options: LeaderSettingsOptions;
  #due: (readonly [since: number, name: Bytes, value: Bytes])[] = [];
  /** The number of databases that this leader was started with. 0 on other nodes. */
  #databases = 0;

  constructor(options: LeaderSettingsOptions) {
    this.#options = options;
  }

  /** Whether SELECT still refuses databases that this leader is about to add. */
  get isPending(): boolean {
    const { settings, versions } = this.#options;
    return this.#databases > settings.databaseCount && versions.attainable >= SINCE.tenants;
  }

  roleChanged(isLeader: boolean): void {
    const { config, settings, renamedCommands } = this.#options;
    this.#due = [];
    this.#databases = isLeader ? config.number("databases") : 0;
    if (!isLeader) return;
    const renamed = renamedText(renamedCommands);
    if (this.#databases > settings.databaseCount) {
      this.#due.push([SINCE.tenants, DATABASES_IN_EFFECT, String(this.#databases)]);
    }
    if (renamed !== "" || settings.find(RENAMED_IN_EFFECT)) {
      this.#due.push([SINCE.renamedCommands, RENAMED_IN_EFFECT, renamed]);
    }
  }

  /** Proposes the settings that are due. Returns false if it must try again. */
  propose(): boolean {
    const { versions, writes } = this.#options;
    while (this.#due.length > 0 && versions.upcoming >= this.#due[0][0]) {
      const [since, name, value] = this.#due[0];
      if (!writes.proposeOwn([SETTINGS_NAME, name, value], since)) return false;
      this.#due.shift();
    }
    return true;
  }
}
