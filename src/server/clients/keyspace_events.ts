import type { Bytes } from "../../base/bytes.ts";
import type { EventClass, Notifier } from "../../commands/data_context.ts";
import type { TouchKind } from "../../storage/metadata/change_recorder.ts";
import type { RedisOperations } from "../../storage/redis_operations.ts";
import type { ClientNotifications } from "./notifications.ts";
import type { PubSub } from "./pubsub.ts";
import type { Touches, TouchListener } from "./touches.ts";

/** The letter of each class in notify-keyspace-events. */
const LETTERS: Readonly<Record<EventClass, string>> = {
  generic: "g",
  string: "$",
  list: "l",
  set: "s",
  hash: "h",
  zset: "z",
  stream: "t",
  module: "d",
  expired: "x",
  evicted: "e",
  miss: "m",
  new: "n",
  overwritten: "o",
  "type changed": "c",
};
/** The classes that "A" stands for. */
const ALL = "g$lshzxetd";
/** The letters that choose channels: two for keys, and four for the fields of hashes. */
const CHANNELS = /[KESTIV]/;

export interface KeyspaceEventsOptions {
  readonly pubsub: PubSub;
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
  #letters: ReadonlySet<string> = new Set();

  constructor(options: KeyspaceEventsOptions) {
    this.#options = options;
    options.touches.add(this);
  }

  /** Applies a value of notify-keyspace-events. */
  configure(classes: Bytes): void {
    this.#letters = new Set(classes.replace("A", ALL));
    const notifier = Object.assign(this.#notify, { wantsOverwritten: /[oc]/.test(classes) });
    this.#options.setNotifier(CHANNELS.test(classes) ? notifier : undefined);
    this.#options.touches.update();
  }

  get isIdle(): boolean {
    return !this.#letters.has("n");
  }

  /** A write to a key that does not exist creates a new key. */
  touched(kind: TouchKind, db: number, key: Bytes): void {
    if (kind !== "set" || this.#options.ops.findWithoutUse(db, key) !== undefined) return;
    this.#notify("new", "new", key, db);
  }

  readonly #notify: Notifier = (eventClass, event, key, db, fields) => {
    if (!this.#letters.has(LETTERS[eventClass])) return;
    const { pubsub, notifications } = this.#options;
    const send = (channel: Bytes, payload: Bytes) =>
      eventClass === "miss"
        ? pubsub.publish("channel", channel, payload)
        : notifications.publish("channel", channel, payload);
    if (eventClass !== "miss" && !pubsub.isHeard) return;
    if (this.#letters.has("K")) send(`__keyspace@${db}__:${key}`, event);
    if (this.#letters.has("E")) send(`__keyevent@${db}__:${event}`, key);
    if (fields === undefined) return;
    const has = (letter: string) => this.#letters.has(letter);
    const list = has("S") || has("T") || has("V") ? fields.map(withLength).join(",") : "";
    if (has("S")) send(`__subkeyspace@${db}__:${key}`, `${event}|${list}`);
    if (has("T")) send(`__subkeyevent@${db}__:${event}`, `${withLength(key)}|${list}`);
    // A line break separates the key from the field.
    if (has("I") && !key.includes("\n")) {
      for (const field of fields) send(`__subkeyspaceitem@${db}__:${key}\n${field}`, event);
    }
    if (has("V")) send(`__subkeyspaceevent@${db}__:${event}|${key}`, list);
  };
}

function withLength(name: Bytes): Bytes {
  return `${name.length}:${name}`;
}
