import type { Bytes } from "../../base/bytes.ts";
import type { MessageCursor } from "../../base/log_place.ts";
import type { ClientTenant } from "../../server/clients/client_tenant.ts";
import { isKeyspaceChannel } from "../../server/features/pubsub/keyspace_events.ts";
import { databaseNumber, isInternal, tenantOf } from "../../server/features/tenants/ids.ts";
import type { SharedMessages } from "../../server/memory/shared_messages.ts";
import type { StreamPlace } from "../http/protocol/response.ts";
import { type HttpExecutor, HttpProblem, NOT_STARTED, type StreamMove } from "../http/types.ts";
import {
  ChangeStream,
  completePosition,
  fromMessageCursor,
  goneProblem,
  lostProblem,
  placeProblem,
  toMessageCursor,
} from "./change_stream.ts";
import { channelStream } from "./channel_stream.ts";
import type { SourceMaker } from "./event_stream.ts";
import { LineStream } from "./line_stream.ts";
import { TenantHome } from "./tenant_home.ts";

export interface ChangesSubject {
  readonly kind: "changes";
  readonly prefix: Bytes;
  /** The numbers of the databases that the client may see. */
  readonly databases: "all" | readonly number[];
  /** Without it, the stream starts with new changes. */
  readonly cursor?: MessageCursor;
}

export interface ChannelsSubject {
  readonly kind: "channel" | "pattern";
  readonly names: readonly Bytes[];
  readonly hidesKeyspace: boolean;
}

/** What a stream sends. A node passes it to another shard as JSON. */
export type Subject = ChangesSubject | ChannelsSubject | { readonly kind: "monitor" };

/** A client's request for a stream, after the check of its permissions. */
export interface StreamRequest {
  readonly subject: Subject;
  readonly tenant: ClientTenant;
  /** Absent for the token of a tenant or a flag, to which no ACL rules apply. */
  readonly user?: Bytes;
  readonly hasChosenStale: boolean;
  readonly move?: StreamMove;
}

/** A source that is ready to send. */
export interface Found {
  readonly make: SourceMaker;
  /** Only for the change feed: the position at which it starts. */
  readonly cursor?: MessageCursor;
  /** Call it instead of `make`, if the stream is not opened after all. */
  readonly discard?: () => void;
}

/** The result of a search for a source: the source, the shard to ask next, or the error. */
export type Finding = Found | StreamPlace | HttpProblem;

export interface LocalSourcesOptions {
  readonly executor: HttpExecutor;
  /** The most output that may wait for a subscriber or monitor. */
  readonly waitingCharsMax: () => number;
  readonly messages: SharedMessages;
}

/** Finds the sources of events on this node. */
export class LocalSources {
  readonly #options: LocalSourcesOptions;

  constructor(options: LocalSourcesOptions) {
    this.#options = options;
  }

  /**
   * `from`: the place by which another shard has named this one. That shard may know more than this
   * node has applied, so the node then catches up before it names another shard. It also catches up
   * before it refuses a position that it has not reached.
   */
  async find(request: StreamRequest, from?: Pick<StreamPlace, "until">): Promise<Finding> {
    const found = this.#find(request, from?.until);
    if ("make" in found ? !this.#aheadProblem(request) : from === undefined) return found;
    const error = await this.#options.executor.tenants.catchUp();
    if (error !== undefined) {
      return "make" in found ? this.#find(request, from?.until) : new HttpProblem(503, error.text);
    }
    return this.#aheadProblem(request) ?? this.#find(request, from?.until);
  }

  #find(request: StreamRequest, until: number | undefined): Finding {
    const { executor: { homes, monitors }, executor, waitingCharsMax, messages } = this.#options;
    const { subject, tenant: { id, traits }, move } = request;
    if (monitors === undefined) return NOT_STARTED;
    if (subject.kind === "changes") return this.#findChanges(request, subject, until);
    // An administrator monitors the node, and a tenant its own commands.
    const needsHome = subject.kind !== "monitor" || !traits.administersNode;
    // A moved subscriber first gets the rest of this shard's messages, and leaves after that.
    const place = needsHome && move?.cursor === undefined ? this.#placeOf(request) : undefined;
    if (place !== undefined) return place;
    const make: SourceMaker = (wake, queue) => {
      const home = homes && new TenantHome(homes, id);
      const options = { wake, queue, waitingCharsMax, messages };
      if (subject.kind !== "monitor") {
        // Keyspace events name keys. A pattern may match them among other channels.
        const hides = subject.hidesKeyspace ? isKeyspaceChannel : undefined;
        const settings = { ...options, hides, move, home };
        return channelStream(executor.pubsub(id)!, subject.kind, subject.names, settings);
      }
      return new LineStream(options, (stream) => {
        stream.sendLine('"OK"');
        const stopWatching = monitors.watch(id, (line) => stream.sendLine(line));
        if (needsHome) home?.onLeft(() => stream.leave());
        return () => {
          stopWatching();
          home?.close();
        };
      });
    };
    return { make };
  }

  /** The home of a whole tenant, if it is another shard. While the tenant is paused: this shard. */
  #placeOf({ tenant: { id } }: StreamRequest): StreamPlace | undefined {
    const table = this.#options.executor.homes?.shards.table;
    if (!table?.isSharded) return undefined;
    const shard = table.homeOf(id);
    const isHere = table.isHomeOf(id) && !table.isPaused(table.baseOf(id));
    return shard === undefined || isHere ? undefined : { shard };
  }

  #findChanges({ tenant }: StreamRequest, subject: ChangesSubject, until?: number): Finding {
    const { executor, messages } = this.#options;
    const { changes } = executor;
    if (changes === undefined) return NOT_STARTED;
    const asked = subject.cursor && fromMessageCursor(subject.cursor);
    const place = changes.locate(tenant.id, asked ? completePosition(asked) : Infinity, until);
    if (place.kind === "elsewhere") return { shard: place.shard, until: place.until };
    if (place.kind !== "here") return placeProblem(place);
    const { stay } = place;
    const durableIndex = Math.min(executor.state().index, changes.durableIndex());
    const newest = Math.max(stay.after, changes.timelines.positionOf(durableIndex) + stay.offset);
    const cursor = asked ?? { index: newest, seen: Infinity };
    const gone = goneProblem(changes, stay, cursor, tenant.replacedAt);
    if (gone !== undefined) return gone;
    const numbers = subject.databases === "all" ? undefined : new Set(subject.databases);
    const sees = (db: number) =>
      tenantOf(db) === tenant.id && !isInternal(db) && (numbers?.has(databaseNumber(db)) ?? true);
    const filter = { tenant: tenant.id, prefix: subject.prefix, sees };
    const make: SourceMaker = (wake) =>
      new ChangeStream(changes, cursor, filter, {
        onClose: changes.follow(wake),
        hasSpace: messages.onAllocate,
      });
    return { make, cursor: toMessageCursor(cursor) };
  }

  /**
   * The error for a position beyond the last one of a tenant that lives here. With shards, such a
   * position may be from a shard whose data are lost, and its reader would miss changes.
   */
  #aheadProblem({ subject, tenant: { id } }: StreamRequest): HttpProblem | undefined {
    const { executor } = this.#options;
    const { hadShards, index } = executor.state();
    if (subject.kind !== "changes" || subject.cursor === undefined || !hadShards) return undefined;
    if (!executor.homes!.shards.table.isHomeOf(id)) return undefined;
    const last = executor.changes!.positionOf(id, index)!;
    const cursor = fromMessageCursor(subject.cursor);
    return cursor.index > last ? lostProblem(cursor, last + 1) : undefined;
  }
}
