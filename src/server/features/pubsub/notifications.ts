import type { Bytes } from "../../../base/bytes.ts";
import type { ShardsView } from "../../../commands/shards_view.ts";
import type { TenantId } from "../../../storage/databases.ts";
import type { Channels } from "./channels.ts";
import type { LogPlace } from "../../../base/log_place.ts";
import type { Session } from "../../clients/session.ts";
import type { Tracking } from "../tracking/tracking.ts";
import type { Watchers } from "../../clients/watches.ts";
import type { MemoryBudget } from "../../memory/budget.ts";
import { ReplayState } from "../../replay_state.ts";

/** Notifies this node's clients of the effects of commands as they are applied. */
export interface Notifications {
  /** No notification is repeated during a replay. */
  readonly replay: ReplayState;
  /**
   * Attributes the following changes to `session`; undefined: to no client of this node.
   * Notifications of earlier changes can no longer be retracted. The call is needed only while
   * changes have a listener.
   */
  beginChangesOf(session: Session | undefined): void;
  /** Databases were emptied, even if they had no keys. */
  flushed(tenant: TenantId): void;
  /** Set while entries are applied: a command's messages are then buffered until it completes. */
  isHolding: boolean;
  /** Whether any messages are buffered. */
  readonly hasMessages: boolean;
  /** The command is done: sends its messages. */
  release(): void;
  /** The command was undone: retracts its notifications. */
  retract(): void;
}

/** The notifications of a state machine without clients. */
export function noNotifications(): Notifications {
  return {
    replay: new ReplayState(),
    isHolding: false,
    hasMessages: false,
    beginChangesOf() {},
    flushed() {},
    release() {},
    retract() {},
  };
}

/** The overhead of a buffered message besides its channel and payload. */
const MESSAGE_BYTES = 192;
/** This many bytes are buffered even if the process is short of memory. */
const HELD_BYTES_MIN = 4 * 1024 * 1024;

interface Message {
  readonly tenant: TenantId;
  readonly space: "channel" | "shard";
  readonly channel: Bytes;
  readonly message: Bytes;
  readonly isForAllShards: boolean;
}

function bytesOf({ channel, message }: Message): number {
  return MESSAGE_BYTES + channel.length + message.length;
}

export interface ClientNotificationsOptions {
  readonly budget: Pick<MemoryBudget, "allocates" | "open" | "plan">;
  readonly channels: Channels;
  readonly publishToShards: ShardsView["publish"];
  /** The position of the entry that is being applied. */
  readonly position: () => number;
  readonly tracking: Tracking;
  readonly watchers: Watchers;
  readonly replay: ReplayState;
}

/**
 * Notifies this node's clients of writes: pub/sub messages, CLIENT TRACKING and WATCH. The
 * notifications of a command can be retracted until the command is complete.
 */
export class ClientNotifications implements Notifications {
  readonly replay: ReplayState;
  isHolding = false;
  readonly #options: ClientNotificationsOptions;
  #heldMessages: Message[] = [];
  #heldBytes = 0;
  /** The tenants whose messages did not fit in memory. Their subscribers are disconnected. */
  #overflowedTenants: TenantId[] = [];
  /** The entry of the last message with a place, and how many messages each tenant has in it. */
  #position = 0;
  readonly #ordinals = new Map<TenantId, number>();

  constructor(options: ClientNotificationsOptions) {
    this.#options = options;
    this.replay = options.replay;
    options.budget.open("messages", { bytes: () => this.#heldBytes });
  }

  beginChangesOf(session: Session | undefined): void {
    const { tracking, watchers } = this.#options;
    tracking.atCommandBoundary(session);
    watchers.atCommandBoundary();
  }

  flushed(tenant: TenantId): void {
    if (!this.replay.isActive) this.#options.tracking.onFlushed(tenant);
  }

  /** Sends a message to this node's subscribers, once the command that publishes it is done. */
  publish(
    tenant: TenantId,
    space: "channel" | "shard",
    channel: Bytes,
    message: Bytes,
    isForAllShards = false,
  ): void {
    const { hubs, kept } = this.#options.channels;
    const isWanted = isForAllShards || hubs.has(tenant) || kept.keeps(tenant);
    if (this.replay.isActive || !isWanted) return;
    const held = { tenant, space, channel, message, isForAllShards };
    if (!this.isHolding) return this.#send(held);
    // Messages for other shards count toward the memory of their command.
    if (isForAllShards || this.#tryReserve(held)) this.#heldMessages.push(held);
  }

  /**
   * Reserves memory to buffer a message, or else drops its tenant's messages and returns false.
   * Keyspace events cannot count toward a command's replicated memory limit, because only some
   * nodes have subscribers.
   */
  #tryReserve(message: Message): boolean {
    const { tenant } = message;
    if (this.#overflowedTenants.includes(tenant)) return false;
    const { budget } = this.#options;
    const bytes = bytesOf(message);
    // Buffered messages must not fill the process. V8 keeps freed pages, so the process would stay
    // short of memory afterwards.
    const bytesMax = budget.allocates(bytes) ? budget.plan.sharedBytes : HELD_BYTES_MIN;
    if (this.#heldBytes > bytesMax) {
      this.#overflowedTenants.push(tenant);
      const isKept = (each: Message) => each.isForAllShards || each.tenant !== tenant;
      this.#heldMessages = this.#heldMessages.filter(isKept);
      this.#heldBytes = this.#heldMessages.reduce((sum, each) => sum + bytesOf(each), 0);
      return false;
    }
    this.#heldBytes += bytes;
    return true;
  }

  #send({ tenant, space, channel, message, isForAllShards }: Message): void {
    const { channels } = this.#options;
    if (this.isHolding && channels.kept.keeps(tenant)) {
      const place = this.#nextPlace(tenant);
      channels.kept.deliverLogged({ tenant, space, channel, payload: message }, place);
    } else channels.deliver(tenant, space, channel, message);
    if (isForAllShards) this.#options.publishToShards(tenant, channel, message);
  }

  /** Each tenant has its own ordinals, because nodes differ in which tenants' messages they keep. */
  #nextPlace(tenant: TenantId): LogPlace {
    const position = this.#options.position();
    if (position !== this.#position) this.#ordinals.clear();
    this.#position = position;
    const ordinal = (this.#ordinals.get(tenant) ?? 0) + 1;
    this.#ordinals.set(tenant, ordinal);
    return { position, ordinal };
  }

  get hasMessages(): boolean {
    return this.#heldMessages.length > 0 || this.#overflowedTenants.length > 0;
  }

  release(): void {
    const held = this.#heldMessages.reverse();
    const overflowed = this.#overflowedTenants;
    [this.#heldMessages, this.#overflowedTenants] = [[], []];
    for (const tenant of overflowed) this.#options.channels.kept.onLoggedMessagesLost(tenant);
    if (overflowed.length > 0) this.#options.channels.disconnectSubscribersOf(overflowed);
    // Remove each message from the array as it is sent, so that it can be garbage-collected.
    while (held.length > 0) this.#send(held.pop()!);
    this.#heldBytes = 0;
  }

  retract(): void {
    this.#heldMessages = [];
    this.#overflowedTenants = [];
    this.#heldBytes = 0;
    this.#options.tracking.retract();
    this.#options.watchers.retract();
  }
}
