import type { Bytes } from "../../base/bytes.ts";
import { JsonSetting, type SettingsTable } from "./settings.ts";

/** The Redis or Valkey server that the cluster replicates from, and the replication progress. */
export interface SourceState {
  /** Counts the REPLICAOF commands. Anything caused by an earlier one is ignored. */
  readonly run: number;
  /** "" after REPLICAOF NO ONE. */
  readonly host: Bytes;
  readonly port: number;
  /** The source's replication id; "" before the first full sync. */
  readonly id: Bytes;
  /** The offset in the source's stream up to which the data have all its commands. */
  readonly offset: number;
  /** The database that is selected at that offset. */
  readonly db: number;
  /**
   * - `connect`: there is no connection.
   * - `sync`: a full sync is being received.
   * - `connected`: commands are received.
   * - `stopped`: `problem` keeps the cluster from following further.
   */
  readonly link: "connect" | "sync" | "connected" | "stopped";
  /** What is wrong; "" for nothing. */
  readonly problem: Bytes;
  /** Counts the full syncs that have begun. Only the latest adds keys. */
  readonly loads: number;
}

/** The name of the setting that holds the state. No CONFIG parameter has this name. */
const SETTING_NAME = "\0source";
const NO_SOURCE: SourceState = {
  run: 0,
  host: "",
  port: 0,
  id: "",
  offset: -1,
  db: 0,
  link: "connect",
  problem: "",
  loads: 0,
};

/**
 * The state of REPLICAOF. It is replicated, so each leader continues where the previous leader
 * stopped. It is stored as one of the settings.
 */
export class SourceTable extends JsonSetting<SourceState> {
  constructor(settings: SettingsTable) {
    super(settings, SETTING_NAME, NO_SOURCE);
  }

  /** Whether REPLICAOF was ever used, including REPLICAOF NO ONE. */
  get isSet(): boolean {
    return this.state !== NO_SOURCE;
  }

  /** Whether the cluster is a replica of another server. */
  get isFollowing(): boolean {
    return this.state.host !== "";
  }

  /** The cluster has no source from now on. */
  stopFollowing(): void {
    const { run, loads } = this.state;
    this.update({ ...NO_SOURCE, run: run + 1, loads });
  }
}
