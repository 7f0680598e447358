import type { Bytes } from "../../base/bytes.ts";
import type { Keyspace } from "./keyspace.ts";
import { holdsReplies, repliesOf, type TenantId, tenantOf } from "../databases.ts";
import type { ScanPage } from "../redis_operations.ts";
import type { StoredReply } from "../metadata/idempotency.ts";
import type { OpenState } from "./open_state.ts";

/**
 * The replies that are stored by idempotency key. Each is a string key with an expiry, in a
 * database of its tenant that clients cannot select. So replies are cached, flushed and verified
 * like any other key.
 */
export class StoredReplies {
  readonly #state: () => OpenState;

  constructor(state: () => OpenState) {
    this.#state = state;
  }

  /** The tenants that have had replies. */
  get tenants(): TenantId[] {
    return this.#state().keyspaces.ids().filter(holdsReplies).map(tenantOf);
  }

  get size(): number {
    return this.tenants.reduce((sum, tenant) => sum + this.#keyspace(tenant)!.keys, 0);
  }

  bytesOf(tenant: TenantId): number {
    return this.#keyspace(tenant)?.dataBytes ?? 0;
  }

  /** The reply of a key, even if it has expired. */
  find(tenant: TenantId, key: Bytes): StoredReply | undefined {
    this.#state().cache.trim();
    const record = this.#keyspace(tenant)?.recordOf(key);
    if (record === undefined) return undefined;
    const { text, expireAtMs: dueAtMs } = record;
    const end = text.indexOf("\n");
    return { tenant, key, dueAtMs, fingerprint: text.slice(0, end), reply: text.slice(end + 1) };
  }

  put({ tenant, key, fingerprint, reply, dueAtMs }: StoredReply): void {
    this.#keyspaceToChange(tenant).putString(key, `${fingerprint}\n${reply}`, dueAtMs, undefined);
  }

  delete(tenant: TenantId, key: Bytes): void {
    this.#keyspaceToChange(tenant).remove(key);
  }

  /**
   * Up to `count` keys that were created after the position `after`, and the position after them.
   * Undefined if none was. A key keeps its position when it is replaced.
   */
  keysAfter(tenant: TenantId, after: number, count: number): ScanPage | undefined {
    const keyspace = this.#keyspace(tenant);
    if (keyspace === undefined || keyspace.created.lastId <= after) return undefined;
    const { keys, cursor } = keyspace.pages.oldestFirst(after, count);
    return { keys, cursor: cursor || keyspace.created.lastId };
  }

  #keyspace(tenant: TenantId): Keyspace | undefined {
    return this.#state().keyspaces.find(repliesOf(tenant));
  }

  #keyspaceToChange(tenant: TenantId): Keyspace {
    return this.#state().keyspaceToChange(repliesOf(tenant));
  }
}
