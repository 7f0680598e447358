import type { Bytes } from "../../../base/bytes.ts";
import { seesKey } from "../../../commands/acl/check.ts";
import type { TrackingOptions } from "../../../commands/client_view.ts";
import type { DataCommand } from "../../../commands/command.ts";
import type { ConfigStore } from "../../../commands/config/store.ts";
import type { DataContext } from "../../../commands/data_context.ts";
import { keysOf } from "../../../commands/table.ts";
import { PushReply } from "../../../resp/reply.ts";
import {
  scopedName,
  splitScopedName,
  type TenantId,
  tenantOf,
} from "../../../storage/databases.ts";
import { isSignalOnly, type TouchKind } from "../../../storage/metadata/change_recorder.ts";
import type { Answers } from "../../clients/answers.ts";
import type { Session } from "../../clients/session.ts";
import type { Touches, TouchListener } from "../../clients/touches.ts";
import type { Deliveries } from "../../clients/deliveries.ts";
import { TRACKED_KEY_BYTES, TrackedKeys } from "./tracked_keys.ts";
import { TrackedPrefixes } from "./tracked_prefixes.ts";

/** The channel that notifies subscribed RESP2 connections of changed keys. */
const CHANNEL = "__redis__:invalidate";
/** The memory of a queued message, besides its key. */
const QUEUED_MESSAGE_BYTES = 128;
/** The sessions that a client has named in CLIENT TRACKING … REDIRECT. */
const REDIRECT_TARGETS = new WeakSet<Session>();

export interface TrackingOfNodeOptions {
  readonly config: Pick<ConfigStore, "follow">;
  /** The memory for keys. Beyond it, the oldest are invalidated. */
  readonly bytesMax: number;
  readonly answers: Answers;
  readonly touches: Touches;
  readonly sessions: ReadonlyMap<number, Session>;
  /** Asks for another turn of the loop, in which `flush` is called. */
  readonly schedule: () => void;
  readonly deliveries: Deliveries;
}

/**
 * CLIENT TRACKING: notifies clients of this node when keys in their caches change. Keys are
 * recorded when they are read, and invalidated when writes are applied. Both happen on this node,
 * so no change is missed, whichever node received the write.
 *
 * All messages are sent at the end of the turn. So the messages about a client's own command follow
 * its reply, and the messages for a prefix are combined.
 */
export class Tracking implements TouchListener {
  /** The setting `tracking-table-max-keys`; 0 for no limit. */
  #keysMax = 0;
  /** The session whose command is being applied. */
  #currentSession: Session | undefined;
  readonly #options: TrackingOfNodeOptions;
  /** The tracking clients, by id. */
  readonly #clients = new Map<number, Session>();
  /**
   * The ids of the clients that have read each key, even of clients that are gone. As in Redis, a
   * key is the same in all databases of a tenant. Here and below, keys are scoped names.
   */
  readonly #readers = new TrackedKeys();
  readonly #prefixes = new TrackedPrefixes();
  /** The changed keys to send to each client; null: everything has changed. */
  #queued: (readonly [Session, readonly Bytes[] | null])[] = [];
  #queuedBytes = 0;
  /** Changed keys for clients that track by prefix, and the session that changed each last. */
  readonly #changedKeys = new Map<Bytes, Session | undefined>();
  /** For `retract`: the length of `#queued` before the current command. */
  #queuedBeforeCommand = 0;
  /** For `retract`: the earlier state of each key that the current command has changed. */
  #earlierKeyStates: EarlierKeyState[] = [];

  constructor(options: TrackingOfNodeOptions) {
    this.#options = options;
    options.touches.add(this);
    options.config.follow("tracking-table-max-keys", (keys) => {
      this.#keysMax = Number(keys);
      this.#dropOldest();
    });
  }

  get isIdle(): boolean {
    return this.#clients.size === 0;
  }

  get clientCount(): number {
    return this.#clients.size;
  }

  /** The number of pairs of a key and a client that may have it. */
  get itemCount(): number {
    return this.#readers.itemCount;
  }

  get bytes(): number {
    return this.#readers.bytes;
  }

  get prefixCount(): number {
    return this.#prefixes.size;
  }

  get keyCount(): number {
    return this.#readers.size;
  }

  enable(session: Session, options: TrackingOptions): void {
    const prefixes = new Set(session.tracking?.prefixes ?? []);
    if (options.bcast) {
      for (const each of options.prefixes.length === 0 ? [""] : options.prefixes) {
        prefixes.add(each);
        this.#prefixes.add(session, each);
      }
    }
    session.tracking = {
      ...options,
      prefixes: [...prefixes],
      isCaching: false,
      isBroken: false,
      close: () => this.disable(session),
    };
    const { redirect } = options;
    const target = redirect === 0 ? undefined : this.#options.sessions.get(redirect);
    if (target?.tenantId === session.tenantId) {
      REDIRECT_TARGETS.add(target);
      // Touch the target, so that its proxy learns of the redirection.
      this.#options.answers.touch(target);
    }
    this.#clients.set(session.id, session);
    if (this.#clients.size === 1) this.#options.touches.update();
  }

  disable(session: Session): void {
    for (const each of session.tracking?.prefixes ?? []) this.#prefixes.delete(session, each);
    session.tracking = undefined;
    if (this.#clients.delete(session.id) && this.isIdle) {
      this.#readers.clear();
      this.#options.touches.update();
    }
  }

  /**
   * Wraps a command for a tracking client, so that a read records its keys, and so does each read
   * that a script calls. Consumes CLIENT CACHING, unless the command is one of many in an EXEC
   * (`isOneOfMany`).
   */
  withReadTracking(session: Session, command: DataCommand, isOneOfMany = false): DataCommand {
    const { tracking } = session;
    const isScript = command.runsScript === true;
    // In Redis, SORT counts as a write, whatever its options.
    const isWriter = command.onlyReads !== undefined || command.tries !== undefined;
    const isReader = command.path === "read" && !isWriter;
    if (!isReader && !isScript) return command;
    if (tracking === undefined || tracking.bcast) return command;
    // Each command of an EXEC is noted by itself. EXEC ends CLIENT CACHING when it is done.
    if (command.name === "exec") return command;
    const { isCaching } = tracking;
    if (!isOneOfMany) tracking.isCaching = false;
    if ((tracking.optin && !isCaching) || (tracking.optout && isCaching)) return command;
    if (isScript) return { ...command, run: this.#withScriptReadTracking(session, command) };
    const note = (argv: readonly Bytes[]) => this.recordRead(session, keysOf(command, argv));
    const { waiting } = command;
    return {
      ...command,
      run: runThenRecord(command.run, note),
      waiting: waiting && { ...waiting, tryServe: runThenRecord(waiting.tryServe, note) },
    };
  }

  #withScriptReadTracking(session: Session, { run }: DataCommand): DataCommand["run"] {
    return (context, argv) => {
      context.onScriptRead = (read, args) => this.recordRead(session, keysOf(read, args));
      try {
        return run(context, argv);
      } finally {
        context.onScriptRead = undefined;
      }
    };
  }

  /** Notes that a client has read these keys. */
  recordRead(session: Session, keys: readonly Bytes[]): void {
    // These keys alone exceed the table's memory. They would evict each other, with a message for
    // each, so invalidate the client's whole cache instead.
    if (keys.length * TRACKED_KEY_BYTES > this.#options.bytesMax) {
      return this.invalidateAll(session);
    }
    for (const name of keys) this.#readers.add(scopedName(session.tenantId, name), session.id);
    this.#dropOldest();
  }

  #dropOldest(): void {
    const readers = this.#readers;
    while (readers.size > (this.#keysMax || Infinity) || readers.bytes > this.#options.bytesMax) {
      this.#invalidate(readers.oldest!);
    }
  }

  /**
   * If the table exceeds `bytes`, invalidates all keys. A message per key would take more memory.
   */
  shrink(bytes: number): void {
    if (this.bytes > bytes) this.onFlushed();
  }

  /** Call before a command with its local session, if any, and again after the command. */
  atCommandBoundary(session: Session | undefined): void {
    this.#currentSession = session;
    this.#queuedBeforeCommand = this.#queued.length;
    if (this.#earlierKeyStates.length > 0) this.#earlierKeyStates = [];
  }

  /** The command was undone: no client is notified of the keys that it had changed. */
  retract(): void {
    this.#queued.length = this.#queuedBeforeCommand;
    for (const { key, isNew, by, readers } of this.#earlierKeyStates.reverse()) {
      if (isNew) this.#changedKeys.delete(key);
      else this.#changedKeys.set(key, by);
      for (const id of readers ?? []) this.#readers.add(key, id);
    }
    this.#earlierKeyStates = [];
  }

  touched(kind: TouchKind, db: number, name: Bytes): void {
    if (kind === "swap" || kind === "flush" || isSignalOnly(kind)) return;
    const key = scopedName(tenantOf(db), name);
    const isNew = !this.#changedKeys.has(key);
    const by = this.#changedKeys.get(key);
    const readers = this.#invalidate(key, this.#currentSession);
    // A script may change one key a million times.
    const isRepeat = !isNew && by === this.#currentSession && readers === undefined;
    if (isRepeat) return;
    this.#earlierKeyStates.push({ key, isNew, by, readers });
    this.#changedKeys.set(key, this.#currentSession);
    this.#options.schedule();
  }

  /**
   * Makes clients drop their whole caches: those of a tenant that has emptied a database or,
   * without `tenant`, all clients.
   */
  onFlushed(tenant?: TenantId): void {
    const isAffected = (each: TenantId) => tenant === undefined || each === tenant;
    const clients = [...this.#clients.values()].filter((client) => isAffected(client.tenantId));
    if (clients.length === this.#clients.size) this.#readers.clear();
    else if (clients.length > 0) {
      for (const key of this.#readers.keys()) {
        if (isAffected(splitScopedName(key)[0])) this.#readers.take(key);
      }
    }
    for (const client of clients) this.#queueInvalidation(client, null);
    // Protect these messages from `retract`, because the readers are already forgotten.
    this.#queuedBeforeCommand = this.#queued.length;
  }

  /** Invalidates keys that have left the shard. Clients that track by prefix drop their caches. */
  invalidateWhere(isAffected: (tenant: TenantId, key: Bytes) => boolean): void {
    for (const key of this.#readers.keys()) {
      if (isAffected(...splitScopedName(key))) this.#invalidate(key);
    }
    for (const client of this.#clients.values()) {
      if (client.tracking?.bcast) this.#queueInvalidation(client, null);
    }
    this.#queuedBeforeCommand = this.#queued.length;
  }

  /** Asks a client to drop its whole cache. */
  invalidateAll(session: Session): void {
    this.#queueInvalidation(session, null);
    this.#queuedBeforeCommand = this.#queued.length;
  }

  /**
   * Stops tracking a key, notifies its readers, and returns them. `writer` is not notified if it
   * has asked for NOLOOP.
   */
  #invalidate(key: Bytes, writer?: Session): readonly number[] | undefined {
    const readers = this.#readers.take(key);
    if (readers === undefined) return undefined;
    const [tenant, name] = splitScopedName(key);
    for (const id of readers) {
      const session = this.#clients.get(id);
      const tracking = session?.tracking;
      if (session?.tenantId !== tenant || tracking === undefined || tracking.bcast) continue;
      if (!(tracking.noloop && session === writer)) this.#queueInvalidation(session, [name]);
    }
    return readers;
  }

  #queueInvalidation(session: Session, keys: readonly [Bytes] | null): void {
    this.#queued.push([session, keys]);
    this.#options.schedule();
    this.#queuedBytes += QUEUED_MESSAGE_BYTES + (keys?.[0].length ?? 0);
    if (this.#queuedBytes <= this.#options.bytesMax) return;
    // Too many messages: make these clients drop their whole caches, even if the command is undone.
    this.#queued = [...new Set(this.#queued.map(([each]) => each))].map((each) => [each, null]);
    this.#queuedBeforeCommand = this.#queued.length;
    this.#queuedBytes = 0;
  }

  /** The loop turn ends: notifies clients of changed keys. */
  flush(): void {
    const queued = this.#queued;
    this.#queuedBytes = 0;
    if (queued.length === 0 && this.#changedKeys.size === 0) return;
    this.#queued = [];
    this.#queuedBeforeCommand = 0;
    for (const [session, keys] of queued) this.#send(session, keys);
    if (this.#prefixes.size > 0) this.#sendByPrefix();
    else this.#changedKeys.clear();
  }

  #sendByPrefix(): void {
    const changed = [...this.#changedKeys].map(([key, by]) => {
      const [tenant, name] = splitScopedName(key);
      return { scoped: key, tenant, name, by };
    });
    this.#changedKeys.clear();
    // Clients of one prefix get the same `keys` array. Reuse its names, so they share one message.
    let lastList:
      | { readonly keys: unknown; readonly tenant: TenantId; readonly names: Bytes[] }
      | undefined;
    for (const { session, keys } of this.#prefixes.match(changed)) {
      const tenant = session.tenantId;
      const omitsOwn = session.tracking?.noloop === true && keys.some(({ by }) => by === session);
      this.#options.deliveries.run(tenant, /* bytes */ 0, () => {
        const names = !omitsOwn && lastList?.keys === keys && lastList.tenant === tenant
          ? lastList.names
          : keys
            .filter((key) => key.tenant === tenant && !(omitsOwn && key.by === session))
            .map(({ name }) => name).sort();
        if (!omitsOwn) lastList = { keys, tenant, names };
        if (names.length > 0) this.#send(session, names);
        // The cost for `Deliveries`: one for each key sent, and a sixteenth for each examined.
        return keys.length / 16 + names.length;
      });
    }
  }

  #send(session: Session, keys: readonly Bytes[] | null): void {
    const { tracking, restriction } = session;
    if (tracking === undefined || session.closed) return;
    if (restriction !== undefined && keys?.some((key) => !seesKey(restriction, key))) {
      keys = keys.filter((key) => seesKey(restriction, key));
      if (keys.length === 0) return;
    }
    let receiver = session;
    if (tracking.redirect !== 0) {
      const target = this.#options.sessions.get(tracking.redirect);
      if (target?.tenantId !== session.tenantId) {
        tracking.isBroken = true;
        if (session.protocol === 3) {
          this.#deliver(session, new PushReply(["tracking-redir-broken", tracking.redirect]));
        }
        return;
      }
      receiver = target;
    }
    if (receiver.protocol === 3 || (tracking.redirect !== 0 && receiver.type === "pubsub")) {
      this.#deliver(receiver, invalidationOf(keys, receiver.protocol));
    }
  }

  #deliver(session: Session, message: PushReply): void {
    this.#options.answers.touch(session);
    session.deliver(message);
  }
}

/** Whether a client is at either end of a REDIRECT, or has subscribed to become a target. */
export function usesRedirect(session: Session): boolean {
  if (REDIRECT_TARGETS.has(session)) return true;
  const { tracking, subscription } = session;
  return tracking ? tracking.redirect !== 0 : subscription?.has("channel", CHANNEL) === true;
}

const INVALIDATIONS = { 2: new WeakMap<object, PushReply>(), 3: new WeakMap<object, PushReply>() };

/** The message for these keys. For one list of several keys, it is always the same object. */
function invalidationOf(keys: readonly Bytes[] | null, protocol: 2 | 3): PushReply {
  const message = (keys && INVALIDATIONS[protocol].get(keys)) ??
    new PushReply(protocol === 3 ? ["invalidate", keys] : ["message", CHANNEL, keys]);
  if (keys !== null && keys.length > 1) INVALIDATIONS[protocol].set(keys, message);
  return message;
}

/** What was known of a key before a command changed it. */
interface EarlierKeyState {
  readonly key: Bytes;
  /** Whether the key was absent from `#changedKeys`. */
  readonly isNew: boolean;
  /** The session that had changed the key last. */
  readonly by: Session | undefined;
  readonly readers: readonly number[] | undefined;
}

/** Runs a command, then calls `note` with its arguments. */
function runThenRecord<T>(
  run: (context: DataContext, argv: readonly Bytes[]) => T,
  note: (argv: readonly Bytes[]) => void,
): (context: DataContext, argv: readonly Bytes[]) => T {
  return (context, argv) => {
    const reply = run(context, argv);
    note(argv);
    return reply;
  };
}
