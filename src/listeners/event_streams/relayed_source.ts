import { type Bytes, utf8Decode } from "../../base/bytes.ts";
import type { MessageCursor } from "../../base/log_place.ts";
import { REQUEST_TIMEOUT_MS } from "../../constants.ts";
import { ErrorReply, type Reply } from "../../resp/reply.ts";
import { fromJson, toJson } from "../../server/features/shards/shard_command.ts";
import { loginOf } from "../../server/features/tenants/named_tenant.ts";
import type { SharedMessages } from "../../server/memory/shared_messages.ts";
import type { Departure, StreamPlace } from "../http/protocol/response.ts";
import { type HttpHomes, HttpProblem } from "../http/types.ts";
import { droppedEvent } from "./change_stream.ts";
import { errorEvent } from "./channel_stream.ts";
import { EVENT_END } from "./event_queue.ts";
import { type EventSource, HEARTBEAT, lastEvent, NOT_MOVED } from "./event_stream.ts";
import {
  type OpenAnswer,
  READ_WAIT_MS,
  type ReadAnswer,
  STREAM_CALL,
  type StreamCall,
} from "./hosted_streams.ts";
import type { Finding, StreamRequest, Subject } from "./local_sources.ts";

/** A node that has not answered a `read` for this long counts as failed. */
const READ_TIMEOUT_MS = READ_WAIT_MS + 3000;
/** Incomplete events of this size need free memory for their copies. */
const CHECKED_BYTES_MIN = 256 * 1024;
const COPY_FACTOR = 4;

/** A stream that a node of another shard runs. */
interface Host {
  readonly shard: string;
  readonly call: (step: "read" | "close") => Promise<Reply>;
}

/** Opens a stream on the first node of another shard that is able to. */
export async function findRelayed(
  { shards }: HttpHomes,
  messages: SharedMessages,
  { subject, tenant, user, hasChosenStale }: StreamRequest,
  { shard, until }: StreamPlace,
): Promise<Finding> {
  const send = (address: string, call: StreamCall, timeoutMs: number) => {
    const users = shards.table.isOutside ? shards.usersDigest : undefined;
    const args = [STREAM_CALL, toJson({ ...call, users })];
    return shards.calls.call(shard, args, { addresses: [address], timeoutMs });
  };
  const open = {
    step: "open",
    subject,
    login: loginOf(tenant),
    user,
    hasChosenStale,
    until,
  } as const;
  let problem = new HttpProblem(503, "CLUSTERDOWN The tenant's shard has no known address");
  for (const address of shards.calls.isDetached ? [] : shards.calls.addressesOf(shard)) {
    const reply = await send(address, open, REQUEST_TIMEOUT_MS / 2);
    if (reply instanceof ErrorReply) {
      problem = new HttpProblem(503, utf8Decode(reply.text).replace(/^UNKNOWN /, "CLUSTERDOWN "));
      continue;
    }
    const answer = fromJson<OpenAnswer>(reply);
    if ("shard" in answer) return answer;
    if ("problem" in answer) {
      const { status, text, members } = answer.problem;
      problem = new HttpProblem(status, text, { members });
      if (status === 503) continue;
      break;
    }
    const { ticket, cursor } = answer;
    const host: Host = { shard, call: (step) => send(address, { step, ticket }, READ_TIMEOUT_MS) };
    return {
      cursor,
      make: (wake) => new RelayedSource(host, subject, cursor, { wake, messages }),
      discard: () => void host.call("close"),
    };
  }
  return problem;
}

/**
 * Passes on the events of a stream on another shard (hosted_streams.ts). It asks for more only when
 * its client can take more, and returns only whole events. If the host fails, the change feed
 * departs to another node of that shard, and any other stream ends.
 */
class RelayedSource implements EventSource {
  isOver = false;
  isDropped = false;
  departure: Departure | undefined;
  readonly cursor: EventSource["cursor"];
  readonly #host: Host;
  readonly #subject: Subject;
  readonly #owner: { readonly wake: () => void; readonly messages: SharedMessages };
  /** The cursor after the events that `next` has returned. Only the change feed has one. */
  #cursor: MessageCursor | undefined;
  /** The received text after the last whole event, or for the change feed, the last checkpoint. */
  #incomplete: Bytes = "";
  /** The result of the last `read`, until `next` returns it. */
  #received: ReadAnswer & { readonly text: string } | undefined;
  #isReading = false;

  constructor(
    host: Host,
    subject: Subject,
    cursor: MessageCursor | undefined,
    owner: { readonly wake: () => void; readonly messages: SharedMessages },
  ) {
    this.#host = host;
    this.#subject = subject;
    this.#cursor = cursor;
    this.#owner = owner;
    if (cursor !== undefined) this.cursor = () => this.#cursor;
  }

  next(): string {
    const received = this.#received;
    this.#received = undefined;
    this.#cursor = received?.cursor ?? this.#cursor;
    this.departure ??= received?.departure;
    this.isOver ||= received?.isOver === true;
    if (!this.isOver && !this.#isReading) void this.#read();
    return received?.text ?? "";
  }

  heartbeat(): string {
    return HEARTBEAT;
  }

  dropAsTooSlow(): string {
    this.isOver = this.isDropped = true;
    return this.#droppedEvents("too slow: nothing was read for a while");
  }

  lastEvents(reason: string): string {
    return this.#errorEvent(reason) + lastEvent("end", reason);
  }

  close(): void {
    this.isOver = true;
    void this.#host.call("close");
  }

  async #read(): Promise<void> {
    this.#isReading = true;
    while (this.#received === undefined && !this.isOver) {
      const reply = await this.#host.call("read");
      if (reply instanceof ErrorReply) this.#onHostLost();
      else this.#onAnswer(reply as readonly Bytes[]);
    }
    this.#isReading = false;
    if (!this.isOver) this.#owner.wake();
  }

  #onAnswer([json, part]: readonly Bytes[]): void {
    const answer = fromJson<ReadAnswer>(json);
    const bytes = this.#incomplete += part;
    if (
      bytes.length >= CHECKED_BYTES_MIN &&
      !this.#owner.messages.onAllocate(COPY_FACTOR * bytes.length)
    ) {
      const text = this.#droppedEvents("an event is too large for the free memory of this node");
      this.isDropped = true;
      this.#received = { text, isOver: true };
      return;
    }
    const length = answer.isOver || answer.cursor ? bytes.length : this.#wholeLength(part);
    if (length === 0 && !answer.isOver) return;
    this.#received = { ...answer, text: utf8Decode(bytes.slice(0, length)) };
    this.#incomplete = bytes.slice(length);
  }

  /** The length of the text that may be passed on without a checkpoint. `part` is its last part. */
  #wholeLength(part: Bytes): number {
    if (this.#cursor !== undefined || !part.includes("\n")) return 0;
    const at = this.#incomplete.lastIndexOf(EVENT_END);
    return at < 0 ? 0 : at + EVENT_END.length;
  }

  #onHostLost(): void {
    const departure = this.#cursor && { shard: this.#host.shard, cursor: this.#cursor };
    this.#received = { text: departure ? "" : this.lastEvents(NOT_MOVED), isOver: true, departure };
  }

  #droppedEvents(reason: string): string {
    if (this.#subject.kind === "changes") return droppedEvent(reason);
    return this.#errorEvent(reason) + lastEvent("dropped", reason);
  }

  #errorEvent(reason: string): string {
    return "names" in this.#subject ? errorEvent(this.#subject.names, reason) : "";
  }
}
