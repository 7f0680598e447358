import type { Bytes } from "../base/bytes.ts";
import { type StateChange, WATCHED } from "../listeners/proxied/wire.ts";
import { encodeRequest } from "../resp/encoder.ts";

/** The maximum number of subscriptions that one request restores. */
const NAMES_MAX = 1000;

/**
 * The state of a client's connection, such as its login and subscriptions. The nodes describe the
 * state as requests, which the proxy replays when the client moves to another node.
 */
export class ConnectionState {
  /** The ID of the proxy session; "" until a node has reported one. */
  id: Bytes = "";
  /** The command that resumes the client's last blocked request on another node. */
  blocked: StateChange["blocked"];
  /** The output that ends the client's event stream. */
  streamEnd: Bytes = "";
  /** Set if the client wants notices of failovers. */
  notices: StateChange["notices"];
  /** The encoded requests to replay before the subscriptions. */
  #before: Bytes = "";
  /** The encoded requests to replay after the subscriptions. */
  #after: Bytes = "";
  /** The channels and patterns, by subscribe command. Undefined until the first subscription. */
  #subscriptions: Map<Bytes, Set<Bytes>> | undefined;

  /** The requests that restore the state. */
  get requests(): Bytes {
    let text = this.#before;
    for (const [command, names] of this.#subscriptions ?? []) {
      for (const remaining = [...names]; remaining.length > 0;) {
        text += encodeRequest([command].concat(remaining.splice(0, NAMES_MAX)));
      }
    }
    return text + this.#after;
  }

  /** Drops what is valid only in one shard. Key versions differ, so a watched key counts as changed. */
  leaveShard(): void {
    this.id = "";
    if (this.#subscriptions?.get(WATCHED.request)?.size) {
      this.#subscriptions.set(WATCHED.request, new Set([WATCHED.changed]));
    }
  }

  apply(change: StateChange): void {
    this.id = change.id ?? this.id;
    this.blocked = change.blocked ?? this.blocked;
    this.streamEnd = change.streamEnd ?? this.streamEnd;
    if (change.before !== undefined) this.notices = change.notices;
    this.#before = change.before ?? this.#before;
    this.#after = change.after ?? this.#after;
    if (change.isComplete) this.#subscriptions = undefined;
    for (const [command, name, isOn] of change.subscriptions ?? []) {
      const all = this.#subscriptions ??= new Map<Bytes, Set<Bytes>>();
      if (isOn) all.set(command, (all.get(command) ?? new Set<Bytes>()).add(name));
      else all.get(command)?.delete(name);
    }
  }
}
