import { SETTINGS_NAME } from "../../commands/config/change.ts";
import type { ConfigStore } from "../../commands/config/store.ts";
import { SINCE } from "../../state_versions.ts";
import { DATABASES_IN_EFFECT, type SettingsTable } from "../../storage/metadata/settings.ts";
import type { StateVersions, StateVersionsOptions } from "./state_versions.ts";

export interface DatabaseCountOptions extends Pick<StateVersionsOptions, "writes"> {
  readonly config: Pick<ConfigStore, "number">;
  readonly settings: SettingsTable;
  readonly versions: Pick<StateVersions, "upcoming">;
}

/** Brings a leader's `databases` into the log, since MOVE, SWAPDB and scripts depend on it. */
export class DatabaseCount {
  readonly #options: DatabaseCountOptions;
  #isDue = false;

  constructor(options: DatabaseCountOptions) {
    this.#options = options;
  }

  roleChanged(isLeader: boolean): void {
    const { config, settings } = this.#options;
    this.#isDue = isLeader && config.number("databases") > settings.databaseCount;
  }

  /** Proposes a higher number if one is due. Returns false if it must try again. */
  propose(): boolean {
    const { config, versions, writes } = this.#options;
    if (!this.#isDue || versions.upcoming < SINCE.tenants) return true;
    const words = [SETTINGS_NAME, DATABASES_IN_EFFECT, String(config.number("databases"))];
    this.#isDue = !writes.proposeOwn(words, SINCE.tenants);
    return !this.#isDue;
  }
}
