import type { Bytes } from "../../base/bytes.ts";
import type { ShardsView } from "../../commands/shards_view.ts";
import type { TenantId } from "../../storage/databases.ts";
import type { AccessControl } from "./access_control.ts";
import type { Channels } from "./channels.ts";
import type { Session } from "./session.ts";
import type { Touches } from "./touches.ts";
import type { Tracking } from "./tracking.ts";
import type { Watchers } from "./watches.ts";

/** Notifies this node's clients of the effects of commands as they are applied. */
export interface Notifications {
  /** The session whose command is being applied; only set while changes have a listener. */
  current: Session | undefined;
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
  /**
   * While set, entries are applied that were applied and reported before: no notification is
   * repeated.
   */
  isSilent: boolean;
}

export interface ClientNotificationsOptions {
  readonly channels: Channels;
  readonly publishToShards: ShardsView["publish"];
  readonly touches: Touches;
  readonly tracking: Tracking;
  readonly watchers: Watchers;
  readonly access: AccessControl;
}

/**
 * Notifies this node's clients of writes: pub/sub messages, CLIENT TRACKING and WATCH. The
 * notifications of a command can be retracted until the command is complete.
 */
export class ClientNotifications implements Notifications {
  isHolding = false;
  readonly #options: ClientNotificationsOptions;
  #held: (() => void)[] = [];
  #isSilent = false;

  constructor(options: ClientNotificationsOptions) {
    this.#options = options;
  }

  set current(session: Session | undefined) {
    const { tracking, watchers } = this.#options;
    tracking.begins(session);
    watchers.begins();
  }

  flushed(tenant: TenantId): void {
    if (!this.#isSilent) this.#options.tracking.flushed(tenant);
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
    if (this.#isSilent || (hub === undefined && !isForAll)) return;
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

  get isSilent(): boolean {
    return this.#isSilent;
  }

  set isSilent(isSilent: boolean) {
    this.#isSilent = isSilent;
    this.#options.touches.isSilent = isSilent;
    this.#options.access.isSilent = isSilent;
  }
}
