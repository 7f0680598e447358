import type { Bytes } from "../../../base/bytes.ts";
import type { EventClass, Notifier } from "../../../commands/data_context.ts";
import { settingOf } from "../../../commands/tenant_admin/parameters.ts";
import {
  databaseNumber,
  DEFAULT_TENANT,
  type TenantId,
  tenantOf,
} from "../../../storage/databases.ts";
import type { TouchKind } from "../../../storage/metadata/change_recorder.ts";
import type { TenantsTable } from "../../../storage/metadata/tenants.ts";
import type { RedisOperations } from "../../../storage/redis_operations.ts";
import type { Channels } from "./channels.ts";
import type { ClientNotifications } from "./notifications.ts";
import { MESSAGE_BYTES } from "./publish_flow.ts";
import type { Touches, TouchListener } from "../../clients/touches.ts";

/** The letter of each class in notify-keyspace-events. */
const LETTERS: Readonly<Record<EventClass, string>> = {
  generic: "g",
  string: "$",
  list: "l",
  set: "s",
  hash: "h",
  zset: "z",
  stream: "t",
  array: "a",
  module: "d",
  expired: "x",
  evicted: "e",
  miss: "m",
  new: "n",
  overwritten: "o",
  "type changed": "c",
};
/** The classes that "A" stands for. */
const ALL_CLASSES = "g$lshzxetda";
/** The letters that choose channels: two for keys, and four for the fields of hashes. */
const CHANNEL_LETTERS = /[KESTIV]/;
/**
 * The copies of a key miss that are queued for each other node: two messages, each stored as a
 * frame and as a record.
 */
const MISS_COPIES = 4;

export interface KeyspaceEventsOptions {
  readonly channels: Channels;
  readonly tenants: TenantsTable;
  readonly notifications: ClientNotifications;
  readonly touches: Touches;
  readonly ops: RedisOperations;
  /** Sets where commands send keyspace events; undefined: nowhere. */
  readonly setNotifier: (notifier: Notifier | undefined) => void;
}

/**
 * Keyspace notifications: turns the events of applied commands into messages for this node's
 * subscribers. Every node applies every write, so nodes do not send these messages to each other.
 * Only a key miss is published to all nodes, since only the node that runs the read sees it.
 */
export class KeyspaceEvents implements TouchListener {
  readonly #options: KeyspaceEventsOptions;
  #defaultTenantClasses: Bytes = "";
  /** The notify-keyspace-events letters of each tenant that has enabled a channel. */
  readonly #letters = new Map<TenantId, string>();
  /** Whether `touched` need not be called, because no tenant has enabled the event "new". */
  isIdle = true;

  constructor(options: KeyspaceEventsOptions) {
    this.#options = options;
    options.touches.add(this);
    options.tenants.listeners.add((id) => {
      if (id === undefined) this.configure(this.#defaultTenantClasses);
      else if (this.#reloadTenant(id)) this.#onLettersChanged();
    });
  }

  /** Applies the default tenant's notify-keyspace-events, and reloads the other tenants' values. */
  configure(defaultTenantClasses: Bytes): void {
    this.#letters.clear();
    this.#defaultTenantClasses = defaultTenantClasses;
    this.#setLetters(DEFAULT_TENANT, this.#defaultTenantClasses);
    for (const { id } of this.#options.tenants.all) this.#reloadTenant(id);
    this.#onLettersChanged();
  }

  /** Returns whether the tenant's letters have changed. */
  #reloadTenant(id: TenantId): boolean {
    const tenant = this.#options.tenants.withId(id);
    const before = this.#letters.get(id);
    this.#setLetters(id, tenant === undefined ? "" : settingOf(tenant, "notify-keyspace-events"));
    return this.#letters.get(id) !== before;
  }

  #setLetters(tenant: TenantId, classes: Bytes): void {
    if (CHANNEL_LETTERS.test(classes)) this.#letters.set(tenant, classes.replace("A", ALL_CLASSES));
    else this.#letters.delete(tenant);
  }

  #onLettersChanged(): void {
    const { setNotifier, touches } = this.#options;
    const usedLetters = [...this.#letters.values()].join("");
    const notifier = Object.assign(this.#notify, { wantsOverwritten: /[oc]/.test(usedLetters) });
    setNotifier(usedLetters === "" ? undefined : notifier);
    this.isIdle = !usedLetters.includes("n");
    touches.update();
  }

  /** Sends the event "new" if a write is about to create a key. */
  touched(kind: TouchKind, db: number, key: Bytes): void {
    if (kind !== "set" || this.#options.ops.findWithoutUse(db, key) !== undefined) return;
    if (key !== this.#notify.replacedKey) this.#notify("new", "new", key, db);
  }

  readonly #notify: Notifier = (eventClass, event, key, databaseId, fields) => {
    const tenant = tenantOf(databaseId);
    const db = databaseNumber(databaseId);
    const letters = this.#letters.get(tenant);
    if (!letters?.includes(LETTERS[eventClass])) return;
    const has = (letter: string) => letters.includes(letter);
    const { channels, notifications, ops } = this.#options;
    const pubsub = channels.of(tenant);
    const send = (channel: Bytes, payload: Bytes) =>
      eventClass === "miss"
        ? pubsub.publish("channel", channel, payload)
        : notifications.publish(tenant, "channel", channel, payload);
    if (eventClass !== "miss" && !pubsub.hasSubscribers && !channels.kept.keeps(tenant)) return;
    if (eventClass === "miss") {
      ops.work.pressure.reportCopy(channels.peerCount * MISS_COPIES * (MESSAGE_BYTES + key.length));
    }
    if (has("K")) send(`__keyspace@${db}__:${key}`, event);
    if (has("E")) send(`__keyevent@${db}__:${event}`, key);
    if (fields === undefined) return;
    const fieldList = has("S") || has("T") || has("V") ? fields.map(withLength).join(",") : "";
    if (has("S")) send(`__subkeyspace@${db}__:${key}`, `${event}|${fieldList}`);
    if (has("T")) send(`__subkeyevent@${db}__:${event}`, `${withLength(key)}|${fieldList}`);
    // A line break separates the key from the field.
    if (has("I") && !key.includes("\n")) {
      for (const field of fields) send(`__subkeyspaceitem@${db}__:${key}\n${field}`, event);
    }
    if (has("V")) send(`__subkeyspaceevent@${db}__:${event}|${key}`, fieldList);
  };
}

function withLength(name: Bytes): Bytes {
  return `${name.length}:${name}`;
}

/** Whether a channel is one of those for keyspace events. */
export function isKeyspaceChannel(channel: Bytes): boolean {
  return /^__(sub)?key(space|event)\w*@/.test(channel);
}
