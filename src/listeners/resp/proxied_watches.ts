import type { Bytes } from "../../base/bytes.ts";
import type { Session } from "../../server/clients/session.ts";
import type { WatchedSince } from "../../server/clients/watch_history.ts";
import type { Watches } from "../../server/clients/watches.ts";
import type { Server } from "../../server/server.ts";
import { type StateChange, WATCHED } from "../proxied/wire.ts";

// `WATCHED.request item …` restores watched keys. An item is `db version position key`, or else
// WATCHED.changed or UNCERTAIN. The proxy keeps the items as it keeps the names of subscriptions, so
// a WATCH sends only its own keys.

/** Some watched keys have no item. */
const UNCERTAIN = "uncertain";
const KEY_ITEM = /^(\d+) (\d+) (\d+) /;
/** The proxy keeps the keys of a connection while their `Watches.bytes` are at most this. */
const KEPT_BYTES_MAX = 8 * 1024 * 1024;

/** The watched keys of a proxy's client, as the proxy knows them (protocol.md, W1). */
export class ProxiedWatches {
  readonly #server: Server;
  /** The items that the proxy has. */
  #items: Bytes[] = [];
  /** The watches that the items describe, and how many of their keys. */
  #described: Watches | undefined;
  #keyCount = 0;

  constructor(server: Server) {
    this.#server = server;
  }

  /** Takes the items of the pseudo-request WATCHED. Returns false for any other request. */
  receive(argv: readonly Bytes[]): boolean {
    if (argv[0] !== WATCHED.request) return false;
    this.#items = this.#items.concat(argv.slice(1));
    return true;
  }

  /**
   * Lets a session that has moved here watch the keys of the received items. `seenPosition`: how
   * far its client has seen the log.
   */
  restore(session: Session, seenPosition: number): Watches {
    const keys = this.#items.flatMap((item) => keyOf(item) ?? []);
    const watches = this.#described = this.#server.transactions.resumeWatches(
      session,
      keys,
      seenPosition,
    );
    watches.isDirty = this.#items.includes(WATCHED.changed);
    // A node describes no keys before version 14.
    watches.isUncertain ||= this.#items.length === 0 || this.#items.includes(UNCERTAIN);
    this.#keyCount = watches.keys.length;
    return watches;
  }

  /** Adds to a state change what the proxy needs to have these watches, and no others. */
  describe(watches: Watches | undefined, change: StateChange | undefined): StateChange | undefined {
    const isSame = watches === this.#described;
    if (isSame && this.#keyCount === (watches?.keys.length ?? 0) && !change?.isComplete) {
      return change;
    }
    const removed = isSame ? [] : this.#items.splice(0);
    if (!isSame) this.#keyCount = 0;
    this.#described = watches;
    const knownCount = change?.isComplete ? 0 : this.#items.length;
    if (watches !== undefined) this.#addItems(watches);
    const added = this.#items.slice(knownCount);
    if (removed.length + added.length === 0) return change;
    const subscriptions = [
      ...change?.subscriptions ?? [],
      ...removed.map((item) => [WATCHED.request, item, false] as const),
      ...added.map((item) => [WATCHED.request, item, true] as const),
    ];
    return { ...change, subscriptions };
  }

  /** Adds the items for the keys that were watched since the last call. */
  #addItems(watches: Watches): void {
    const { canMoveWatches, seenPosition } = this.#server;
    if (watches.keys.length === this.#keyCount) return;
    const hasUndescribedKeys = this.#items.length === 0 &&
      (this.#keyCount > 0 || watches.isUncertain);
    const keys = watches.keys.slice(this.#keyCount);
    this.#keyCount = watches.keys.length;
    if (!canMoveWatches || hasUndescribedKeys) return;
    if (watches.isDirty) return this.#addOnce(WATCHED.changed);
    if (watches.bytes > KEPT_BYTES_MAX) return this.#addOnce(UNCERTAIN);
    for (const { db, version, key } of keys) {
      this.#items.push(`${db} ${version} ${seenPosition} ${key}`);
    }
  }

  #addOnce(item: Bytes): void {
    if (this.#items.at(-1) !== item) this.#items.push(item);
  }
}

/** Undefined if the item names no key. */
function keyOf(item: Bytes): WatchedSince | undefined {
  const match = KEY_ITEM.exec(item);
  if (match === null) return undefined;
  const [db, version, position] = match.slice(1).map(Number);
  return { db, version, position, key: item.slice(match[0].length) };
}
