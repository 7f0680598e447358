import type { Bytes } from "../../base/bytes.ts";
import type { TenantId } from "../databases.ts";
import type { NamedTable } from "./named_table.ts";
import { TenantState, TenantStates } from "./tenant_states.ts";

/** The Redis or Valkey server that a tenant replicates from, and the replication progress. */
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
   * - `stopped`: `problem` keeps the tenant from following further.
   */
  readonly link: "connect" | "sync" | "connected" | "stopped";
  /** What is wrong; "" for nothing. */
  readonly problem: Bytes;
  /** Counts the full syncs that have begun. Only the latest adds keys. */
  readonly loads: number;
}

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

function isFollowing({ host }: SourceState): boolean {
  return host !== "";
}

/**
 * The state of a tenant's REPLICAOF. It is replicated, so each leader continues where the previous
 * leader stopped. `isSet` tells whether REPLICAOF was ever used, including REPLICAOF NO ONE.
 */
export class SourceTable extends TenantState<SourceState> {
  /** Whether the tenant is a replica of another server. */
  get isFollowing(): boolean {
    return isFollowing(this.state);
  }

  /** The source as `host port`; "" without one. */
  get address(): Bytes {
    return this.isFollowing ? `${this.state.host} ${this.state.port}` : "";
  }

  /** The tenant has no source from now on. */
  stopFollowing(): void {
    const { run, loads } = this.state;
    this.update({ ...NO_SOURCE, run: run + 1, loads });
  }
}

/** The sources of all tenants. `active` has the tenants that follow one. */
export class Sources extends TenantStates<SourceState, SourceTable> {
  constructor(settings: NamedTable<Bytes>) {
    super(settings, { name: "\0source", initial: NO_SOURCE, isActive: isFollowing }, SourceTable);
  }

  /** Whether a tenant is a replica of another server. */
  isFollowing(tenant: TenantId): boolean {
    const { active } = this;
    return active.size > 0 && active.has(tenant);
  }
}
