import type { Bytes } from "../../base/bytes.ts";
import type { ShardsView } from "../../commands/shards_view.ts";
import type { TenantId } from "../../storage/databases.ts";
import type { Channels } from "./channels.ts";
import type { Session } from "./session.ts";
import type { Tracking } from "./tracking.ts";
import type { Watchers } from "./watches.ts";
import { ReplayState } from "../replay_state.ts";

/** Notifies this node's clients of the effects of commands as they are applied. */
export interface Notifications {
  /** No notification is repeated during a replay. */
  readonly replay: ReplayState;
  /**
   * The following changes are those of this session, or of none of this node. Earlier ones can no
   * longer be retracted. It is needed only while changes have a listener.
   */
  beginChangesOf(session: Session | undefined): void;
  /** Databases were emptied, even if they had no keys. */
  flushed(tenant: TenantId): void;
  /** Entries are being applied: messages that a command publishes wait until it is done. */
  isHolding: boolean;
  /** Whether messages wait. */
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

export interface ClientNotificationsOptions {
  readonly channels: Channels;
  readonly publishToShards: ShardsView["publish"];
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
  #held: (() => void)[] = [];

  constructor(options: ClientNotificationsOptions) {
    this.#options = options;
    this.replay = options.replay;
  }

  beginChangesOf(session: Session | undefined): void {
    const { tracking, watchers } = this.#options;
    tracking.begins(session);
    watchers.begins();
  }

  flushed(tenant: TenantId): void {
    if (!this.replay.isActive) this.#options.tracking.flushed(tenant);
  }

  /** Sends a message to this node's subscribers, once the command that publishes it is done. */
  publish(
    tenant: TenantId,
    space: "channel" | "shard",
    channel: Bytes,
    message: Bytes,
    isForAll = false,
  ): void {
    const hub = this.#options.channels.hubs.get(tenant);
    if (this.replay.isActive || (hub === undefined && !isForAll)) return;
    const send = (): void => {
      this.#options.channels.deliver(tenant, space, channel, message);
      if (isForAll) this.#options.publishToShards(tenant, channel, message);
    };
    if (this.isHolding) this.#held.push(send);
    else send();
  }

  get hasMessages(): boolean {
    return this.#held.length > 0;
  }

  release(): void {
    const held = this.#held;
    this.#held = [];
    for (const send of held) send();
  }

  retract(): void {
    this.#held = [];
    this.#options.tracking.retract();
    this.#options.watchers.retract();
  }
}
