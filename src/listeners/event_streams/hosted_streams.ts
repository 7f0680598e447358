import type { Bytes } from "../../base/bytes.ts";
import { SYSTEM_CLOCK, type Timer, within } from "../../base/clock.ts";
import type { MessageCursor } from "../../base/log_place.ts";
import { HTTP_HEARTBEAT_MS } from "../../constants.ts";
import { err, OK, type Reply } from "../../resp/reply.ts";
import { DEFAULT_CLIENT_TENANT } from "../../server/clients/client_tenant.ts";
import { REMOVED } from "../../server/features/shards/membership.ts";
import { fromJson, toJson } from "../../server/features/shards/shard_command.ts";
import type { TenantLogin } from "../../server/features/tenants/named_tenant.ts";
import type { SharedMessages } from "../../server/memory/shared_messages.ts";
import type { BodyStream, Departure, StreamPlace } from "../http/protocol/response.ts";
import { UNAUTHORIZED } from "../http/senders.ts";
import { type HttpExecutor, HttpProblem } from "../http/types.ts";
import { CHUNK_CHARS } from "./event_stream.ts";
import type { LocalSources, StreamRequest } from "./local_sources.ts";
import type { EventStreams } from "./streams.ts";

/** The call by which a node reads an event stream of another shard. Its argument is a StreamCall. */
export const STREAM_CALL = "http-stream";
/** The longest that a `read` waits for events. */
export const READ_WAIT_MS = 2000;
/** A stream ends after this long without a `read`. By then, a slow client has been dropped. */
const ABANDONED_MS = 2.5 * HTTP_HEARTBEAT_MS;

const NO_STREAM = err("the stream has ended");

export type StreamCall =
  & (OpenCall | { readonly step: "read" | "close"; readonly ticket: string })
  & {
    /** Only from a removed shard, which learns of no changes of users: its `usersDigest`. */
    readonly users?: string;
  };

interface OpenCall extends Pick<StreamRequest, "subject" | "user" | "hasChosenStale"> {
  readonly step: "open";
  /** Absent for the default tenant. */
  readonly login?: TenantLogin;
  readonly until?: number;
}

export type OpenAnswer =
  | { readonly ticket: string; readonly cursor?: MessageCursor }
  | StreamPlace
  | { readonly problem: Pick<HttpProblem, "status" | "text" | "members"> };

/** The answer to `read` is the JSON of this, followed by the next part of the stream's body. */
export interface ReadAnswer {
  /** The cursor of the change feed, if the part ends at a checkpoint. */
  readonly cursor?: MessageCursor;
  readonly isOver: boolean;
  readonly departure?: Departure;
}

export interface HostedStreamsOptions {
  readonly executor: HttpExecutor;
  readonly sources: LocalSources;
  readonly streams: EventStreams;
  readonly messages: SharedMessages;
}

interface Hosted {
  readonly body: BodyStream;
  /** The result of the last call of `body.next`, until an answer has it. */
  awaited?: ReturnType<BodyStream["next"]>;
  timer: Timer;
}

/**
 * The streams that this node runs for the clients of other shards' nodes (relayed_source.ts). They
 * have the same limits as the streams of its own clients.
 */
export class HostedStreams {
  readonly #options: HostedStreamsOptions;
  readonly #byTicket = new Map<string, Hosted>();

  constructor(options: HostedStreamsOptions) {
    this.#options = options;
  }

  /** Answers STREAM_CALL. */
  async answer([, json]: readonly Bytes[]): Promise<Reply> {
    const call = fromJson<StreamCall>(json);
    const { users } = call;
    const isOutdated = users !== undefined &&
      users !== this.#options.executor.homes!.shards.usersDigest;
    if (call.step === "open") return isOutdated ? REMOVED : toJson(await this.#open(call));
    if (call.step === "read" && !isOutdated) return this.#read(call.ticket);
    this.#close(call.ticket);
    return isOutdated ? REMOVED : OK;
  }

  stop(): void {
    for (const ticket of [...this.#byTicket.keys()]) this.#close(ticket);
  }

  async #open({ login, user, until, subject, hasChosenStale }: OpenCall): Promise<OpenAnswer> {
    const { executor, sources, streams, messages } = this.#options;
    const tenant = login === undefined ? DEFAULT_CLIENT_TENANT : executor.homes!.withLogin(login);
    const isAllowed = () => tenant.isValid && this.#permits({ tenant, user, subject });
    // The tenant or user may be newer than what this node has applied.
    const error = isAllowed() ? undefined : await executor.tenants.catchUp();
    if (error !== undefined) return { problem: new HttpProblem(503, error.text) };
    const found = await sources.find({ subject, tenant, hasChosenStale }, { until });
    if (!isAllowed()) return { problem: UNAUTHORIZED };
    if (found instanceof HttpProblem) return { problem: found };
    if (!("make" in found)) return found;
    const client = { tenant, hasChosenStale, isAllowed };
    const body = streams.open(found.make, messages, client);
    if (body instanceof HttpProblem) return { problem: body };
    // A random ticket, because a later call may reach a later run of this node.
    const ticket = crypto.randomUUID();
    this.#byTicket.set(ticket, { body, timer: this.#closeLater(ticket) });
    return { ticket, cursor: found.cursor };
  }

  /** Checks this shard's rules for the user, which may have changed only here. */
  #permits({ tenant, user, subject }: Omit<StreamRequest, "hasChosenStale">): boolean {
    if (user === undefined) return true;
    const { users } = this.#options.executor;
    const access = { tenant, user, databases: [] };
    if (subject.kind === "changes") {
      const readable = users.readableDatabases(access);
      return readable === "all" ||
        (subject.databases !== "all" && subject.databases.every((db) => readable.has(db)));
    }
    const argv = subject.kind === "monitor"
      ? ["monitor"]
      : [subject.kind === "channel" ? "subscribe" : "psubscribe"].concat(subject.names);
    return users.refusal(access, argv, /* db */ 0) === undefined;
  }

  async #read(ticket: string): Promise<Reply> {
    const hosted = this.#byTicket.get(ticket);
    if (hosted === undefined) return NO_STREAM;
    hosted.timer.cancel();
    hosted.timer = this.#closeLater(ticket);
    const { body, body: { movable } } = hosted;
    let text = "";
    let cursor: MessageCursor | undefined;
    while (text.length < CHUNK_CHARS || (movable !== undefined && cursor === undefined)) {
      let chunk = hosted.awaited ??= body.next();
      if (chunk instanceof Promise) {
        // A rejection means that the stream was aborted.
        const settled = chunk.catch(() => void this.#close(ticket));
        if (text !== "") break;
        chunk = await within(SYSTEM_CLOCK, READ_WAIT_MS, settled, () => "");
        if (!this.#byTicket.has(ticket)) return NO_STREAM;
        if (chunk === "") break;
      }
      hosted.awaited = undefined;
      cursor = movable?.cursor();
      if (chunk === undefined) {
        this.#close(ticket);
        return [toJson({ cursor, isOver: true, departure: movable?.departure() }), text];
      }
      text += chunk;
    }
    return [toJson({ cursor, isOver: false }), text];
  }

  #closeLater(ticket: string): Timer {
    return SYSTEM_CLOCK.after(ABANDONED_MS, () => this.#close(ticket));
  }

  #close(ticket: string): void {
    const hosted = this.#byTicket.get(ticket);
    this.#byTicket.delete(ticket);
    hosted?.timer.cancel();
    hosted?.body.cancel();
  }
}
