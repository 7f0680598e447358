import type { Bytes } from "../../base/bytes.ts";
import { DATABASE_COUNT } from "../../constants.ts";
import type { SqlDatabase } from "../sqlite/types.ts";
import { NamedTable } from "./named_table.ts";
import { ShardTable } from "./shards.ts";
import { Timelines } from "./timelines.ts";

/** The setting with the number of the default tenant's databases. It never decreases. */
export const DATABASES_IN_EFFECT = "\0databases";

/** The parameters that CONFIG SET has set for all nodes. They are part of the state. */
export class SettingsTable extends NamedTable<Bytes> {
  readonly shards: ShardTable = new ShardTable(this);
  readonly timelines: Timelines = new Timelines(this);

  constructor() {
    super("setting");
  }

  override load(sql: SqlDatabase): void {
    super.load(sql);
    this.shards.load();
    this.timelines.load();
  }

  get databaseCount(): number {
    return Number(this.find(DATABASES_IN_EFFECT) ?? DATABASE_COUNT);
  }
}

/** A part of the replicated state that is stored as JSON in one setting. */
export abstract class JsonSetting<State> {
  readonly #settings: SettingsTable;
  readonly #name: Bytes;
  readonly #initial: State;
  /** The text from which `#state` was parsed. */
  #text: string | undefined;
  #state: State;

  /** `initial` is the state while the setting is absent. */
  constructor(settings: SettingsTable, name: Bytes, initial: State) {
    this.#settings = settings;
    this.#name = name;
    this.#state = this.#initial = initial;
  }

  get state(): State {
    const text = this.#settings.find(this.#name);
    if (text !== this.#text) {
      this.#text = text;
      this.#state = text === undefined ? this.#initial : JSON.parse(text);
    }
    return this.#state;
  }

  update(changes: Partial<State>): void {
    this.#settings.set(this.#name, JSON.stringify({ ...this.state, ...changes }));
  }
}
