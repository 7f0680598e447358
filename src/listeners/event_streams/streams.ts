import { ErrorReply } from "../../resp/reply.ts";
import {
  isTemporary,
  type Separation,
  SEPARATION_TEXTS,
} from "../../server/admission/separation.ts";
import type { ClientTenant } from "../../server/clients/client_tenant.ts";
import type { HttpCounts } from "../../server/metrics/metrics.ts";
import type { TenantId } from "../../server/features/tenants/ids.ts";
import type { BodyStream } from "../http/protocol/response.ts";
import { EventStream, type SourceMaker } from "./event_stream.ts";
import type { SharedMessages } from "../../server/memory/shared_messages.ts";
import { HttpProblem } from "../http/types.ts";

export interface EventStreamsOptions {
  readonly streamsMax: number;
  readonly heartbeatMs: number;
}

/** The client of a stream. */
export interface StreamClient {
  /** The stream counts towards the `maxclients` of this tenant. */
  readonly tenant: ClientTenant;
  /** Whether the client may still receive the events. */
  readonly isAllowed: () => boolean;
  /**
   * Whether the client asked for stale reads, so that its stream may continue on an isolated node.
   */
  readonly hasChosenStale: boolean;
}

/** The number of checks per heartbeat interval. */
const BEATS_PER_HEARTBEAT = 4;
/** A client that reads nothing for this many heartbeats, although there are events, is dropped. */
const STALLED_HEARTBEATS = 2;

/** The event streams of a listener. Their number is limited, and one timer serves all. */
export class EventStreams {
  readonly #options: EventStreamsOptions;
  readonly #streams = new Map<EventStream, StreamClient>();
  readonly #countByTenant = new Map<TenantId, number>();
  #timer: ReturnType<typeof setInterval> | undefined;
  #isClosed = false;
  #separation: Separation | undefined;
  readonly #counts: HttpCounts;

  constructor(options: EventStreamsOptions, counts: HttpCounts) {
    this.#options = options;
    this.#counts = counts;
  }

  /** Opens a stream for the source that `makeSource` returns, or returns the error. */
  open(
    makeSource: SourceMaker,
    messages: SharedMessages,
    client: StreamClient,
  ): BodyStream | HttpProblem {
    const { tenant } = client;
    const releaseSlot = tenant.openStream();
    if (releaseSlot instanceof ErrorReply) return new HttpProblem(429, releaseSlot.text);
    const problem = this.#admissionProblem(client);
    if (problem !== undefined) {
      releaseSlot();
      return problem;
    }
    const stream = new EventStream(makeSource, messages, {
      onSent: (bytes) => this.#counts.bytesOut += bytes,
      onClosed: (closedStream, isDropped) => {
        this.#remove(closedStream, isDropped);
        this.#adjustTenantCount(tenant.id, -1);
        releaseSlot();
      },
    });
    this.#streams.set(stream, client);
    this.#adjustTenantCount(tenant.id, 1);
    this.#counts.streams++;
    const beatMs = this.#options.heartbeatMs / BEATS_PER_HEARTBEAT;
    this.#timer ??= setInterval(() => this.#beat(), beatMs);
    return stream;
  }

  /**
   * Why the client may not open a stream. A metered tenant gets at most half of the streams that
   * other clients leave free, because its own streams count twice.
   */
  #admissionProblem(client: StreamClient): HttpProblem | undefined {
    if (this.#isClosed) return STOPPING;
    const refusal = this.#separationReason(client);
    if (refusal !== undefined) return new HttpProblem(503, `CLUSTERDOWN ${refusal}`);
    const { id, traits } = client.tenant;
    const tenantStreams = traits.isMetered ? this.#countByTenant.get(id) ?? 0 : 0;
    return this.#streams.size + tenantStreams >= this.#options.streamsMax ? TOO_MANY : undefined;
  }

  /**
   * Ends the streams with an event that gives the reason, except those that a proxy can move. New
   * streams are refused.
   */
  close(): void {
    this.#isClosed = true;
    for (const stream of [...this.#streams.keys()]) {
      if (stream.movable === undefined) stream.finish(STOPPING_REASON);
    }
  }

  /**
   * Called when this node is cut off or removed from its cluster, and with undefined when that
   * ends. Ends the streams that would get no more events, and refuses such streams meanwhile.
   */
  onSeparationChanged(separation: Separation | undefined): void {
    this.#separation = separation;
    for (const [stream, client] of [...this.#streams]) {
      const refusal = this.#separationReason(client);
      if (refusal !== undefined) stream.finish(refusal);
    }
  }

  #separationReason({ hasChosenStale }: StreamClient): string | undefined {
    if (isTemporary(this.#separation) && hasChosenStale) return undefined;
    return this.#separation && SEPARATION_TEXTS[this.#separation];
  }

  /** Ends the streams that their clients may no longer receive. */
  endRevoked(): void {
    for (const [stream, { isAllowed }] of [...this.#streams]) {
      if (!isAllowed()) stream.finish(RULES_CHANGED);
    }
  }

  #adjustTenantCount(tenant: TenantId, change: 1 | -1): void {
    const count = (this.#countByTenant.get(tenant) ?? 0) + change;
    if (count === 0) this.#countByTenant.delete(tenant);
    else this.#countByTenant.set(tenant, count);
  }

  #beat(): void {
    const stalledBeats = BEATS_PER_HEARTBEAT * STALLED_HEARTBEATS;
    for (const stream of [...this.#streams.keys()]) stream.beat(BEATS_PER_HEARTBEAT, stalledBeats);
  }

  #remove(stream: EventStream, isDropped: boolean): void {
    this.#streams.delete(stream);
    this.#counts.streams--;
    if (isDropped) this.#counts.streamsDropped++;
    if (this.#streams.size > 0) return;
    clearInterval(this.#timer);
    this.#timer = undefined;
  }
}

const STOPPING_REASON = "the server is stopping";
const RULES_CHANGED = "the rules of this user have changed";
const STOPPING = new HttpProblem(503, "SHUTDOWN The server is stopping");
const TOO_MANY = new HttpProblem(503, "BUSY Too many event streams are open, try again later");
