import type { Bytes } from "../../base/bytes.ts";
import { DEFAULT_TENANT, type TenantId } from "../databases.ts";
import type { NamedTable } from "./named_table.ts";

/** What the states of one kind have in common. */
export interface StateKind<State> {
  /** The name of the default tenant's setting. No CONFIG parameter begins with this name. */
  readonly name: Bytes;
  /** The state while the setting is absent. */
  readonly initial: State;
  /** Whether a tenant with this state belongs to `TenantStates.active`. */
  isActive(state: State): boolean;
}

/** The storage of a `TenantState`. */
export interface StoredText {
  read(): Bytes | undefined;
  write(text: Bytes): void;
}

/** A part of one tenant's replicated state that is stored as JSON in one setting. */
export abstract class TenantState<State> {
  readonly #stored: StoredText;
  readonly #initial: State;
  /** The text from which `#state` was parsed. */
  #text: string | undefined;
  #state: State;

  constructor(stored: StoredText, initial: State) {
    this.#stored = stored;
    this.#state = this.#initial = initial;
  }

  get state(): State {
    const text = this.#stored.read();
    if (text !== this.#text) {
      this.#text = text;
      this.#state = text === undefined ? this.#initial : JSON.parse(text);
    }
    return this.#state;
  }

  /** False before the first update, and after the removal of the tenant. */
  get isSet(): boolean {
    return this.state !== this.#initial;
  }

  update(changes: Partial<State>): void {
    this.#stored.write(JSON.stringify({ ...this.state, ...changes }));
  }
}

/** The states of one kind of all tenants. Their settings must be changed only through this class. */
export abstract class TenantStates<State, Table extends TenantState<State>> {
  readonly #settings: NamedTable<Bytes>;
  readonly #kind: StateKind<State>;
  readonly #Table: new (stored: StoredText, initial: State) => Table;
  readonly #tables = new Map<TenantId, Table>();
  #active: ReadonlySet<TenantId> = new Set();

  constructor(
    settings: NamedTable<Bytes>,
    kind: StateKind<State>,
    Table: new (stored: StoredText, initial: State) => Table,
  ) {
    this.#settings = settings;
    this.#kind = kind;
    this.#Table = Table;
  }

  /** The tenants whose state is active. A change replaces the set by another one. */
  get active(): ReadonlySet<TenantId> {
    return this.#active;
  }

  of(tenant: TenantId): Table {
    return this.#tables.getOrInsertComputed(tenant, () => {
      const name = this.#settingName(tenant);
      const read = () => this.#settings.find(name);
      const write = (text: Bytes) => {
        this.#settings.set(name, text);
        this.#review(tenant);
      };
      return new this.#Table({ read, write }, this.#kind.initial);
    });
  }

  /** Deletes the state of a removed tenant. */
  delete(tenant: TenantId): void {
    this.#settings.delete(this.#settingName(tenant));
    this.#review(tenant);
    this.#tables.delete(tenant);
  }

  /** Call after the settings were loaded. */
  load(): void {
    const { name: prefix, isActive } = this.#kind;
    const tenants = [...this.#settings.names].filter((name) => name.split(" ", 1)[0] === prefix)
      .map((name) => name === prefix ? DEFAULT_TENANT : Number(name.slice(prefix.length)));
    this.#active = new Set(tenants.filter((tenant) => isActive(this.of(tenant).state)));
  }

  #settingName(tenant: TenantId): Bytes {
    return tenant === DEFAULT_TENANT ? this.#kind.name : `${this.#kind.name} ${tenant}`;
  }

  #review(tenant: TenantId): void {
    const isActive = this.#kind.isActive(this.of(tenant).state);
    if (isActive === this.#active.has(tenant)) return;
    const active = new Set(this.#active);
    if (isActive) active.add(tenant);
    else active.delete(tenant);
    this.#active = active;
  }
}
