import type { SettingsTable } from "./settings.ts";

/** The stream of commands for replicas that speak Redis's protocol, as far as it was applied. */
export interface StreamPosition {
  /** Counts the streams. Each has a replication id of its own. */
  readonly run: number;
  /** Whether entries add to the stream: a Redis replica reads it, or did recently. */
  readonly isOn: boolean;
  /** The bytes of the stream. */
  readonly offset: number;
  /** The database that is selected there; -1: the next command selects its own. */
  readonly db: number;
  /**
   * Full syncs that are being made. Until they are, each entry selects its database, as any may be
   * the first that a replica gets.
   */
  readonly syncs: number;
  /** When a replica was last there, in log time. */
  readonly usedAtMs: number;
  /** Set while no replica is connected to any node, so that the stream may have unsynced writes. */
  readonly isIdle?: true;
}

/** The name among the settings. No parameter has it. */
const NAME = "\0stream";
const NONE: StreamPosition = { run: 0, isOn: false, offset: 0, db: -1, syncs: 0, usedAtMs: 0 };

/**
 * The offset is a part of the state, so each node counts the same bytes for the same entries, and a
 * replica may go on at another node.
 */
export class StreamTable {
  readonly #settings: SettingsTable;
  #text: string | undefined;
  #state = NONE;

  constructor(settings: SettingsTable) {
    this.#settings = settings;
  }

  get state(): StreamPosition {
    const text = this.#settings.find(NAME);
    if (text !== this.#text) {
      this.#text = text;
      this.#state = text === undefined ? NONE : JSON.parse(text);
    }
    return this.#state;
  }

  /** Whether a replica may be connected. It gets what is applied, so that must be durable. */
  get isFollowed(): boolean {
    const { isOn, isIdle } = this.state;
    return isOn && isIdle === undefined;
  }

  update(changes: Partial<StreamPosition>): void {
    this.#settings.set(NAME, JSON.stringify({ ...this.state, ...changes }));
  }

  /** Begins a new stream: what replicas have does not lead to the present data. */
  restart(): void {
    if (this.state.isOn) this.update({ run: this.state.run + 1, offset: 0, db: -1, syncs: 0 });
  }
}
