import type { Buffer } from "node:buffer";
import {
  FLAG,
  type Hello,
  MAGIC,
  type Mark,
  type StateChange,
  TO_NODE,
} from "../listeners/proxied/wire.ts";
import { Link, type LinkEvents } from "./link.ts";
import type { Nodes } from "./nodes.ts";
import type { ProxyCounts } from "./pages.ts";
import { httpResponse, refuseHttp, refuseResp } from "./refusals.ts";
import { type Bytes, toBuffer } from "../base/bytes.ts";
import type { ProxyOutside } from "./outside.ts";
import type { StreamSocket } from "../sockets/types.ts";
import { ByteQueue } from "./byte_queue.ts";
import { KeptState } from "./kept_state.ts";

/** Reading from a client pauses while this much of its input waits to be sent. */
const UNSENT_BYTES_MAX = 256 * 1024;
/** A node with unanswered requests is asked for a mark at this interval, and left after the second. */
const PING_MS = 1000;
const SILENT_MS = 5000;
const PATIENCE_MS = 500;
/** A client that ends its side this long after its last request has given up. */
const GIVEN_UP_MS = 200;
/** How long a closed client has to read its last replies. */
const LINGER_MS = 30_000;
/** How much it may still send meanwhile. */
const DISCARDED_BYTES_MAX = 1024 * 1024;

/** What all relays of a proxy share. */
export interface RelayOptions {
  readonly outside: ProxyOutside;
  readonly nodes: Nodes;
  readonly counts: ProxyCounts;
  /** How long requests wait while no node serves them. */
  readonly requestTimeoutMs: number;
  /** Whether a subscriber is closed instead of moved. */
  readonly closesSubscribers: boolean;
  /** The response if the start of an HTTP request is for the proxy itself. */
  ownResponse(request: Buffer): Bytes | undefined;
  /** Called with each change of `heldBytes`. */
  grew(bytes: number): void;
  ended(relay: Relay): void;
}

/**
 * One client of the proxy. It keeps the client's bytes until a node has marked them as answered,
 * and sends them to another node if that one fails. It parses them only to refuse them.
 *
 * Offsets in the input: `input.start <= answered <= input.end`, and `confirmed <= answered`.
 */
export class Relay implements LinkEvents {
  /** The memory of its buffers. */
  heldBytes = 0;
  readonly #options: RelayOptions;
  readonly #client: StreamSocket;
  readonly #about: Pick<Hello, "protocol" | "name" | "client">;
  readonly #input = new ByteQueue();
  readonly #state = new KeptState();
  #link: Link | undefined;
  #attempts = 0;
  #clusterId = "";
  /** `ended`: the client sends no more. `leaving`: it is closed, and the log should learn that. */
  #phase: "open" | "ended" | "leaving" | "over" = "open";
  #hasGivenUp = false;
  /** The frame that follows the last input. */
  #endType: number = TO_NODE.end;
  #isClientClosed = false;
  #isClientPaused = false;
  #discardedBytes = 0;
  /** The client has replies up to `answered`; the last ones that a node gave end at `confirmed`. */
  #answered = 0;
  #confirmed = 0;
  /** How far any node may have the input, since which log time, and on which timeline. */
  #sent = 0;
  #sinceMs = 0;
  #timeline = 0;
  #flags = 0;
  /** Ticks are added up, since a pause of the proxy is no failure of a node. */
  #quietMs = 0;
  #stalledMs = 0;
  /** Whether an attempt has failed, and no later one has got any further. */
  #hasFailed = false;
  /** The wait before it leaves a node. It grows with each move, as a request may stall every node. */
  #patienceMs = 0;
  #mayReconnect = true;

  constructor(
    client: StreamSocket,
    about: Pick<Hello, "protocol" | "client">,
    options: RelayOptions,
  ) {
    this.#options = options;
    this.#client = client;
    this.#about = { ...about, name: options.outside.randomName() };
    client.on("data", (chunk: Buffer) => this.#receive(chunk));
    client.on("drain", () => this.#throttle());
    client.on("end", () => this.#clientEnded());
    client.on("error", () => client.destroy());
    client.on("close", () => {
      this.#isClientClosed = true;
      this.#clientEnded();
      this.#throttle();
    });
  }

  /** Whether all that the client has sent is answered. */
  get isIdle(): boolean {
    return this.#answered === this.#input.end;
  }

  /** Call it regularly. */
  tick(intervalMs: number, nowMs: number): void {
    const { nodes, requestTimeoutMs } = this.#options;
    const link = this.#link;
    this.#quietMs += intervalMs;
    this.#mayReconnect = true;
    const isServed = link !== undefined && nodes.serves(link.node);
    const isWaiting = !this.isIdle || this.#phase === "leaving";
    this.#stalledMs = isWaiting && (this.#hasFailed || !isServed)
      ? this.#stalledMs + intervalMs
      : 0;
    if (
      this.#stalledMs > 0 && !isServed &&
      (this.#stalledMs >= requestTimeoutMs || nodes.isUnsupported)
    ) return this.#refuse();
    if (link === undefined) return this.pump();
    link.failingMs = nodes.mustLeave(link.node, nowMs) ? link.failingMs + intervalMs : 0;
    if (link.failingMs > (this.#flags & FLAG.pinned ? SILENT_MS : this.#patienceMs)) {
      this.#patienceMs = Math.min(3 * this.#patienceMs + PATIENCE_MS, SILENT_MS);
      return this.lost();
    }
    if (!isWaiting || link.isPaused || link.node.isBusy || !isServed) {
      return this.#followLeader(link);
    }
    link.silentMs += intervalMs;
    // A firewall may have dropped this connection alone.
    if (link.silentMs >= SILENT_MS) return this.lost();
    if (link.silentMs % PING_MS < intervalMs) this.#send(link, TO_NODE.ping);
  }

  /** Sends what a node should get, and connects to one if need be. */
  pump(): void {
    const link = this.#link ?? this.#connect();
    if (link === undefined || this.#phase === "leaving") return;
    const { nodes } = this.#options;
    if (link.state.length > 0 && link.window > link.sent) {
      const part = link.state.subarray(0, link.window - link.sent);
      link.state = link.state.subarray(part.length);
      this.#send(link, TO_NODE.data, part);
    }
    const end = Math.min(this.#input.end, link.window);
    if (end > link.sent) {
      if (this.#sent <= this.#confirmed) {
        this.#sinceMs = nodes.logTimeMs;
        this.#timeline = nodes.timeline;
      }
      this.#sent = Math.max(this.#sent, end);
      this.#send(link, TO_NODE.data, this.#input.slice(link.sent, end));
    }
    if (this.#phase === "ended" && link.sent === this.#input.end && !link.hasSentEnd) {
      link.hasSentEnd = true;
      this.#send(link, this.#endType);
    }
  }

  /** Closes the client once its requests are answered. A blocked command is cancelled. */
  finish(): void {
    this.#endType = TO_NODE.finish;
    this.#clientEnded();
  }

  /** Closes the client, and drops what is buffered for it. One that reads gets `error` first. */
  drop(error?: Bytes): void {
    const reads = error !== undefined && !this.#isClientClosed && this.#client.writableLength === 0;
    if (reads) {
      this.#client.write(
        this.#about.protocol === "resp" ? `-${error}\r\n` : httpResponse(
          "500 Internal Server Error",
          "application/json",
          JSON.stringify({ error }),
        ),
      );
    }
    this.#unlink();
    this.closed();
    if (!reads) this.#client.destroy();
  }

  marked(mark: Mark, output: readonly Buffer[], change: StateChange | undefined): void {
    if (this.#phase === "leaving") return;
    if (change !== undefined) this.#state.apply(change);
    if (!this.#isClientClosed) { for (const bytes of output) this.#client.write(bytes); }
    if (mark.answered > this.#answered || mark.flags & FLAG.waits) {
      this.#hasFailed = false;
      this.#patienceMs = 0;
    }
    if (mark.answered > this.#answered) {
      this.#answered = this.#confirmed = mark.answered;
      this.#stalledMs = 0;
      this.#input.take(mark.kept);
    }
    this.#flags = mark.flags;
    this.#sinceMs = Math.max(this.#sinceMs, mark.sinceMs);
  }

  received(): void {
    const link = this.#link!;
    this.pump();
    if (this.#flags & FLAG.asks && link.confirmed < this.#confirmed) this.#send(link, TO_NODE.data);
    this.#throttle();
    this.#followLeader(link);
  }

  closed(): void {
    if (this.#phase === "leaving" || this.#phase === "over") return;
    this.#phase = "leaving";
    this.#stalledMs = 0;
    this.#input.take(this.#input.end);
    if (!this.#isClientClosed) {
      const timer = this.#options.outside.clock.after(LINGER_MS, () => this.#client.destroy());
      this.#client.on("close", () => timer.cancel());
      this.#client.end();
    }
    this.#throttle();
    if (this.#link !== undefined) this.#send(this.#link, TO_NODE.leave);
    else if (this.#owesLog) this.pump();
    else this.left();
  }

  left(): void {
    this.#phase = "over";
    this.#unlink();
    this.#throttle();
    this.#options.ended(this);
  }

  lost(): void {
    const { counts, closesSubscribers, requestTimeoutMs } = this.#options;
    this.#unlink();
    if (!this.#hasFailed) counts.moves++;
    if (!this.#hasFailed && this.#state.isSubscribed) counts.movedSubscribers++;
    this.#hasFailed = true;
    if (this.#phase === "leaving" && !this.#owesLog) return this.left();
    if (this.#stalledMs >= requestTimeoutMs) return this.#refuse();
    const cannotMove = this.#flags & FLAG.pinned || (closesSubscribers && this.#state.isSubscribed);
    if (cannotMove || this.#hasGivenUp || this.#endType === TO_NODE.finish) this.closed();
    this.pump();
  }

  /** Whether the log may have pops or commands of the session that its end must settle. */
  get #owesLog(): boolean {
    return this.#state.id !== "" &&
      (this.#sent > this.#confirmed || (this.#flags & FLAG.unsettled) !== 0);
  }

  #receive(chunk: Buffer): void {
    if (this.#phase !== "open") {
      if (this.#phase !== "ended" && (this.#discardedBytes += chunk.length) > DISCARDED_BYTES_MAX) {
        this.#client.destroy();
      }
      return;
    }
    // A proxy whose --nodes has the address of a proxy, such as its own.
    if (this.#input.end === 0 && chunk.toString("latin1", 0, MAGIC.length) === MAGIC) {
      this.#client.write("-it is a proxy, and not a node\r\n");
      return this.closed();
    }
    const own = this.#about.protocol === "http" && this.isIdle
      ? this.#options.ownResponse(chunk)
      : undefined;
    if (own !== undefined) {
      this.#client.write(own, "latin1");
      return this.closed();
    }
    this.#quietMs = 0;
    this.#input.push(chunk);
    this.pump();
    this.#throttle();
  }

  #clientEnded(): void {
    if (this.#phase !== "open") return;
    this.#phase = "ended";
    // Its requests must not overwrite what it does on its next connection.
    this.#hasGivenUp = this.#quietMs >= GIVEN_UP_MS;
    const isMoving = this.#link === undefined || this.#hasFailed;
    if (this.isIdle || (this.#hasGivenUp && isMoving)) this.closed();
    else this.pump();
  }

  /** An idle connection needs no node, unless it listens or the log awaits its confirmation. */
  #connect(): Link | undefined {
    const { nodes } = this.#options;
    const isLeaving = this.#phase === "leaving";
    const isNeeded = !this.isIdle || isLeaving || this.#flags & (FLAG.stays | FLAG.unsettled);
    if (!isNeeded || this.#phase === "over" || !this.#mayReconnect) return undefined;
    const { best, clusterId } = nodes;
    if (best === undefined) return undefined;
    if ((this.#clusterId ||= clusterId) !== clusterId) {
      this.#state.id = "";
      return void (isLeaving ? this.left() : this.closed());
    }
    // At most two attempts begin between two ticks.
    this.#mayReconnect = !this.#hasFailed;
    const state = toBuffer(isLeaving ? "" : this.#state.requests);
    const { id, blocked } = this.#state;
    const hello: Hello = {
      ...this.#about,
      clusterId,
      id,
      blocked: blocked && blocked.end > this.#answered ? blocked : undefined,
      attempt: this.#attempts++,
      start: this.#input.start - state.length,
      kept: this.#input.start,
      confirmed: this.#confirmed,
      answered: this.#answered,
      sent: this.#sent,
      sinceMs: this.#sinceMs,
      timeline: this.#timeline,
      flags: this.#flags,
    };
    const link = this.#link = new Link(best, hello, state, this);
    if (isLeaving) this.#send(link, TO_NODE.leave);
    return link;
  }

  /** Leaves a node that is not the best one, at a moment when the client cannot notice. */
  #followLeader(link: Link): void {
    const { nodes } = this.#options;
    if (link.node === nodes.best || this.#input.length > 0 || this.#phase !== "open") return;
    const isBound = this.#flags & (FLAG.stays | FLAG.pinned | FLAG.watches | FLAG.unsettled);
    if (isBound || nodes.best === undefined || !nodes.serves(nodes.best)) return;
    this.#unlink();
  }

  /** Answers the waiting requests with errors. */
  #refuse(): void {
    const { nodes, counts, closesSubscribers } = this.#options;
    if (this.#phase === "leaving") return this.left();
    this.#unlink();
    const refuse = this.#about.protocol === "http" ? refuseHttp : refuseResp;
    const input = this.#input.slice(this.#answered, this.#input.end);
    const { text, count, bytes, mustClose } = refuse(
      input,
      this.#sent - this.#answered,
      nodes.reasons,
    );
    const isInTransaction = this.#input.start < this.#answered;
    const isUncounted = this.#flags & (FLAG.silent | FLAG.pinned);
    if (!isUncounted && !this.#isClientClosed) this.#client.write(text, "latin1");
    counts.refusals += count;
    this.#stalledMs = 0;
    this.#input.take(this.#answered += bytes);
    const isOver = count === 0 || this.#phase === "ended" ||
      (closesSubscribers && this.#state.isSubscribed);
    if (mustClose || isInTransaction || isUncounted || isOver) this.closed();
    this.#throttle();
  }

  #send(link: Link, type: number, input?: Buffer): void {
    link.send(type, this.#confirmed, this.#options.nodes.logTimeMs, input);
  }

  #unlink(): void {
    this.#link?.close();
    this.#link = undefined;
  }

  /** Reads from each side only as fast as the other takes it, and counts the buffers. */
  #throttle(): void {
    const [client, link] = [this.#client, this.#link];
    const isOpen = this.#phase === "open" || this.#phase === "ended";
    const isPaused = isOpen && this.#input.end - (link?.sent ?? this.#answered) > UNSENT_BYTES_MAX;
    if (isPaused !== this.#isClientPaused) {
      this.#isClientPaused = isPaused;
      if (isPaused) client.pause();
      else client.resume();
    }
    link?.pause(isOpen && !this.#isClientClosed && client.writableNeedDrain);
    const before = this.heldBytes;
    this.heldBytes = isOpen
      ? this.#input.length + (link?.heldBytes ?? 0) + client.writableLength
      : 0;
    this.#options.grew(this.heldBytes - before);
  }
}
