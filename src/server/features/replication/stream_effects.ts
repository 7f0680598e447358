import type { Bytes } from "../../../base/bytes.ts";
import type { DataContext } from "../../../commands/data_context.ts";
import type { TenantEffects } from "../../../commands/effects_view.ts";
import { type TenantId, tenantOf } from "../../../storage/databases.ts";
import type { TouchKind } from "../../../storage/metadata/change_recorder.ts";
import type { Streams } from "../../../storage/metadata/stream_position.ts";
import type { TouchListener } from "../../clients/touches.ts";
import type { Addition } from "./backlog.ts";
import { Effects, type EffectsListener } from "./effects.ts";

/** An `EffectsListener` for all tenants. */
export interface StreamsListener extends Pick<EffectsListener, "onAllocate"> {
  /** The first stream has begun, or the last one has ended. */
  onIdleChanged(): void;
  onAdded(tenant: TenantId, addition: Addition): void;
  onFailure(tenant: TenantId, error: unknown): void;
}

/** Passes each change to the stream of its tenant. Costs nothing while no tenant has a stream. */
export class StreamEffects implements TenantEffects, TouchListener {
  readonly isReplicated = true;
  readonly #streams: Streams;
  readonly #listener: StreamsListener;
  /** The tenants whose streams were on when the current entry began. */
  #tenants: ReadonlySet<TenantId> | undefined;
  #byTenant = new Map<TenantId, Effects>();

  constructor(streams: Streams, listener: StreamsListener) {
    this.#streams = streams;
    this.#listener = listener;
  }

  get isIdle(): boolean {
    return this.#byTenant.size === 0;
  }

  of(db: number): Effects | undefined {
    return this.#byTenant.get(tenantOf(db));
  }

  touched(kind: TouchKind, db: number, key: Bytes): void {
    this.of(db)?.touched(kind, db, key);
  }

  /** An entry begins. Returns the receiver of its commands; undefined while all streams are off. */
  beginEntry(version: number, commandMemoryBytes: number): TenantEffects | undefined {
    if (this.#tenants !== this.#streams.active) this.#adoptStreams();
    if (this.isIdle) return undefined;
    for (const effects of this.#byTenant.values()) effects.beginEntry(version, commandMemoryBytes);
    return this;
  }

  endCommand(context: DataContext): void {
    for (const effects of this.#byTenant.values()) effects.endCommand(context);
  }

  /** The entry is applied. */
  endEntry(index: number): void {
    if (this.isIdle) return;
    for (const effects of this.#byTenant.values()) effects.endEntry(index);
  }

  #adoptStreams(): void {
    const listener = this.#listener;
    const wasIdle = this.isIdle;
    this.#tenants = this.#streams.active;
    this.#byTenant = new Map();
    for (const tenant of this.#tenants) {
      const effects = new Effects(this.#streams.of(tenant), {
        onAdded: (addition) => listener.onAdded(tenant, addition),
        onFailure: (error) => listener.onFailure(tenant, error),
        onAllocate: (bytes) => listener.onAllocate(bytes),
      });
      this.#byTenant.set(tenant, effects);
    }
    if (this.isIdle !== wasIdle) listener.onIdleChanged();
  }
}
