import { JsonSetting, type SettingsTable } from "./settings.ts";

/** The position of the replication stream for Redis replicas, as of the last applied entry. */
export interface StreamPosition {
  /** Counts the streams. Each has a replication id of its own. */
  readonly run: number;
  /** Whether entries add to the stream: a Redis replica reads it, or did recently. */
  readonly isOn: boolean;
  /** The bytes of the stream. */
  readonly offset: number;
  /** The database that is selected at that offset. If -1, the next command selects its own. */
  readonly db: number;
  /**
   * The number of full syncs in progress. During a full sync each entry selects its database,
   * because any entry may be the first that a replica receives.
   */
  readonly syncs: number;
  /** The log time at which a replica was last connected. */
  readonly usedAtMs: number;
  /** Set while no replica is connected to any node, so that the stream may have unsynced writes. */
  readonly isIdle?: true;
}

/** The name of the setting that holds the position. No CONFIG parameter has this name. */
const SETTING_NAME = "\0stream";
const NO_STREAM: StreamPosition = { run: 0, isOn: false, offset: 0, db: -1, syncs: 0, usedAtMs: 0 };

/**
 * The stream's offset is replicated state, so every node counts the same bytes for the same
 * entries, and a Redis replica can resume at another node.
 */
export class StreamTable extends JsonSetting<StreamPosition> {
  constructor(settings: SettingsTable) {
    super(settings, SETTING_NAME, NO_STREAM);
  }

  /** Whether a replica may be connected. It receives applied entries, so they must be durable. */
  get isFollowed(): boolean {
    const { isOn, isIdle } = this.state;
    return isOn && isIdle === undefined;
  }

  /** Starts a new stream, because the replicas' data can no longer be updated incrementally. */
  restart(): void {
    if (this.state.isOn) this.update({ run: this.state.run + 1, offset: 0, db: -1, syncs: 0 });
  }
}
