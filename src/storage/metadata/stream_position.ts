import type { Bytes } from "../../base/bytes.ts";
import type { NamedTable } from "./named_table.ts";
import { TenantState, TenantStates } from "./tenant_states.ts";

/** The position of a tenant's stream for Redis replicas, as of the last applied entry. */
export interface StreamPosition {
  /** Grows with each new stream, which has a replication id of its own. */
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

const NO_STREAM: StreamPosition = { run: 0, isOn: false, offset: 0, db: -1, syncs: 0, usedAtMs: 0 };

/**
 * The stream's offset is replicated state, so every node counts the same bytes for the same
 * entries, and a Redis replica can resume at another node.
 */
export class StreamTable extends TenantState<StreamPosition> {
  /** Whether a replica may be connected. It receives applied entries, so they must be durable. */
  get isFollowed(): boolean {
    const { isOn, isIdle } = this.state;
    return isOn && isIdle === undefined;
  }

  /** Starts a new stream, because the replicas' data can no longer be updated incrementally. */
  restart(): void {
    if (this.state.isOn) this.update({ run: this.state.run + 1, offset: 0, db: -1, syncs: 0 });
  }

  /** Ends the stream, if there is one. Each node then disconnects its replicas. */
  end(): void {
    if (this.state.isOn) this.update({ isOn: false });
  }
}

/** The streams of all tenants. `active` has the tenants whose stream is on. */
export class Streams extends TenantStates<StreamPosition, StreamTable> {
  constructor(settings: NamedTable<Bytes>) {
    const isActive = ({ isOn }: StreamPosition) => isOn;
    super(settings, { name: "\0stream", initial: NO_STREAM, isActive }, StreamTable);
  }

  /** Whether a replica of any tenant may be connected. */
  get isAnyFollowed(): boolean {
    const { active } = this;
    return active.size > 0 && active.values().some((tenant) => this.of(tenant).isFollowed);
  }
}
