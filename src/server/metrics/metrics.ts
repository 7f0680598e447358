import { Histogram, RecentMax, TIME_BOUNDS_MS } from "../../base/histogram.ts";
import { headOf } from "../../base/joined_bytes.ts";
import type { ClientTraffic } from "../../commands/client_view.ts";
import type { Command, RunnableCommand } from "../../commands/command.ts";
import { CalledErrorReply, ErrorReply, type Reply } from "../../resp/reply.ts";
import type { KeyMetrics } from "./key_metrics.ts";

/** The metrics of one command, as in INFO commandstats. */
export interface CommandMetrics {
  calls: number;
  /** Run time, milliseconds. */
  totalMs: number;
  /** How often the command was rejected before it ran. */
  rejected: number;
  /** How often the command ran and returned an error. */
  failed: number;
  /** From the arrival of a request to its reply, milliseconds. */
  readonly latencyMs: Histogram;
  /** Whether the command runs a script. Errors nested in a script's reply count too. */
  readonly isScript: boolean;
  readonly kind: "read" | "write" | "other";
}

const SCRIPT_COMMAND = /^(eval|evalsha|fcall)(_ro)?$/;
/** An error whose first word is longer than this counts as ERR, as in Redis. */
const CODE_BYTES_MAX = 30;
/** Scripts can invent error codes. Beyond this many, new codes share one count, as in Redis 7.4. */
const CODES_MAX = 128;
const OTHER_CODES = "ERRORSTATS_OVERFLOW";

/** Redis reports the largest buffers of the last eight seconds. `RecentMax` spans two periods. */
const RECENT_MS = 4000;

/** The counters that `Metrics.sample` turns into rates. */
const NOTHING_SAMPLED = {
  commandsProcessed: 0,
  turns: 0,
  turnsMs: 0,
  bytesIn: 0,
  bytesOut: 0,
  sourceBytesIn: 0,
  replicaBytesOut: 0,
};
type SampledName = keyof typeof NOTHING_SAMPLED;

/** Counters of this node since its start or the last CONFIG RESETSTAT. */
export class Metrics {
  connectionsReceived = 0;
  connectionsRejected = 0;
  commandsProcessed = 0;
  errorReplies = 0;
  bytesIn = 0;
  bytesOut = 0;
  /** The largest buffers that a RESP client has had in the last few seconds. */
  readonly recentInputBytes = new RecentMax(RECENT_MS);
  readonly recentOutputBytes = new RecentMax(RECENT_MS);
  /** Clients that were disconnected for an oversized request, or for too much unread output. */
  oversizedRequests = 0;
  oversizedOutputs = 0;
  /** How often a publisher had to wait for another node or shard. */
  delayedPublishes = 0;
  /** Subscribers that were disconnected, as messages for them may have been lost. */
  missedSubscribers = 0;
  /** The number of reads from and writes to the sockets of RESP clients. */
  socketReads = 0;
  socketWrites = 0;
  /** The requests started, and the socket reads that completed at least one request. */
  requests = 0;
  readsWithRequests = 0;
  /** Iterations of the event loop, and their total duration in milliseconds. */
  turns = 0;
  turnsMs = 0;
  turnsWithRequests = 0;
  #requestsAtTurn = 0;
  /** The rate and the mean duration of those iterations, over the last second or so. */
  turnsPerSecond = 0;
  recentTurnMs = 0;
  /** The time taken by deleting expired keys, milliseconds. */
  expiryMs = 0;
  /** The bytes received from the server that the cluster replicates from. */
  sourceBytesIn = 0;
  /** The part of `bytesOut` that went to Redis replicas of this node. */
  replicaBytesOut = 0;
  /** The count of freed large collections, and the key metrics, at the last CONFIG RESETSTAT. */
  freedAtReset = 0;
  keyMetricsAtReset: KeyMetrics | undefined;
  /** Commands per second, over the last second or so. */
  operationsPerSecond = 0;
  /** Bytes from and to RESP clients per second, over the same time. */
  bytesInPerSecond = 0;
  bytesOutPerSecond = 0;
  sourceBytesInPerSecond = 0;
  replicaBytesOutPerSecond = 0;
  /** The longest delay of a timer of the loop, milliseconds. */
  loopLateMsMax = 0;
  #sampledAtMs = 0;
  /** The counters at that time. */
  #sampled = { ...NOTHING_SAMPLED };
  readonly #commands = new Map<string, CommandMetrics>();
  readonly #errors = new Map<string, number>();

  /** The metrics by full command name. */
  get commands(): ReadonlyMap<string, CommandMetrics> {
    return this.#commands;
  }

  /** The number of errors answered, by code (ERR, WRONGTYPE, …). */
  get errors(): ReadonlyMap<string, number> {
    return this.#errors;
  }

  /** The run time of all commands, milliseconds. */
  get commandsMs(): number {
    let sum = 0;
    for (const { totalMs } of this.#commands.values()) sum += totalMs;
    return sum;
  }

  /** Counts a connection's request when it starts. */
  countRequest(traffic: ClientTraffic): void {
    this.requests++;
    if (traffic.countRequest()) this.readsWithRequests++;
  }

  countTurn(durationMs: number): void {
    this.turns++;
    this.turnsMs += durationMs;
    if (this.requests > this.#requestsAtTurn) this.turnsWithRequests++;
    this.#requestsAtTurn = this.requests;
  }

  countDelay(lateMs: number): void {
    if (lateMs > this.loopLateMsMax) this.loopLateMsMax = lateMs;
  }

  /** Updates the rates; `nowMs` on a monotonic clock. */
  sample(nowMs: number): void {
    const passedMs = nowMs - this.#sampledAtMs;
    if (passedMs < 1000) return;
    this.recentInputBytes.tick(nowMs);
    this.recentOutputBytes.tick(nowMs);
    const growthOf = (name: SampledName) => this[name] - this.#sampled[name];
    const rateOf = (name: SampledName) => growthOf(name) * 1000 / passedMs;
    this.operationsPerSecond = Math.round(rateOf("commandsProcessed"));
    this.bytesInPerSecond = rateOf("bytesIn");
    this.bytesOutPerSecond = rateOf("bytesOut");
    this.sourceBytesInPerSecond = rateOf("sourceBytesIn");
    this.replicaBytesOutPerSecond = rateOf("replicaBytesOut");
    this.turnsPerSecond = Math.round(rateOf("turns"));
    this.recentTurnMs = growthOf("turnsMs") / Math.max(1, growthOf("turns"));
    this.#sampledAtMs = nowMs;
    for (const name of Object.keys(this.#sampled) as SampledName[]) {
      this.#sampled[name] = this[name];
    }
  }

  /** Counts a command that ran, its reply, how long it ran, and how long its client waited. */
  countCall(
    command: RunnableCommand,
    durationMs: number,
    reply: Reply,
    latencyMs = durationMs,
  ): void {
    const counts = this.#countsOf(command);
    counts.calls++;
    counts.totalMs += durationMs;
    counts.latencyMs.observe(latencyMs);
    this.commandsProcessed++;
    if (reply instanceof ErrorReply) {
      counts.failed++;
      if (!(reply instanceof CalledErrorReply)) this.#countError(reply);
    } else if (counts.isScript && Array.isArray(reply)) {
      const errorsBefore = this.errorReplies;
      this.#countNested(counts, reply);
      if (this.errorReplies > errorsBefore) counts.failed++;
    }
  }

  /**
   * Counts the errors in an array that a script returned. As in Redis, each error of a called
   * command counts as a failure of the script.
   */
  #countNested(counts: CommandMetrics, replies: readonly Reply[]): void {
    for (const reply of replies) {
      if (Array.isArray(reply)) this.#countNested(counts, reply);
      else if (reply instanceof CalledErrorReply) counts.failed++;
      else if (reply instanceof ErrorReply) this.#countError(reply);
    }
  }

  /** Counts a request that was refused before it ran. */
  countRejected(command: Command | undefined, reply: ErrorReply): void {
    if (command !== undefined) this.#countsOf(command).rejected++;
    this.#countError(reply);
  }

  reset(): void {
    this.loopLateMsMax = 0;
    this.connectionsReceived = 0;
    this.connectionsRejected = 0;
    this.commandsProcessed = 0;
    this.errorReplies = 0;
    this.bytesIn = 0;
    this.bytesOut = 0;
    this.oversizedRequests = this.oversizedOutputs = 0;
    this.delayedPublishes = this.missedSubscribers = 0;
    this.recentInputBytes.reset();
    this.recentOutputBytes.reset();
    this.socketReads = 0;
    this.socketWrites = 0;
    this.requests = 0;
    this.readsWithRequests = 0;
    this.turnsWithRequests = 0;
    this.#requestsAtTurn = 0;
    this.turns = 0;
    this.turnsMs = 0;
    this.expiryMs = 0;
    this.sourceBytesIn = 0;
    this.replicaBytesOut = 0;
    this.#sampled = { ...NOTHING_SAMPLED };
    this.#commands.clear();
    this.#errors.clear();
  }

  #countError(reply: ErrorReply): void {
    this.errorReplies++;
    const space = reply.text.indexOf(" ");
    const code = space < 0 || space > CODE_BYTES_MAX ? "ERR" : reply.text.slice(0, space);
    const hasOwnCount = this.#errors.size < CODES_MAX || this.#errors.has(code);
    const key = hasOwnCount ? code : OTHER_CODES;
    const count = this.#errors.get(key);
    // Copy a new code, because a slice would keep the whole error text in memory.
    this.#errors.set(count === undefined ? headOf(key, Infinity) : key, (count ?? 0) + 1);
  }

  #countsOf(command: Command): CommandMetrics {
    const { name } = command;
    let counts = this.#commands.get(name);
    if (counts === undefined) {
      const latencyMs = new Histogram(TIME_BOUNDS_MS);
      const isScript = SCRIPT_COMMAND.test(name);
      const kind = command.path === "read" || command.path === "write" ? command.path : "other";
      counts = { calls: 0, totalMs: 0, rejected: 0, failed: 0, latencyMs, isScript, kind };
      this.#commands.set(name, counts);
    }
    return counts;
  }
}

/** Counts of snapshots since the start. */
export interface SnapshotCounts {
  made: number;
  sent: number;
  installed: number;
}

/** Times the commands of a series, with one read of the clock for each. */
export class CallTimer {
  readonly #nowMs: () => number;
  #startMs = 0;

  /** `nowMs`: milliseconds of a monotonic clock. */
  constructor(nowMs: () => number) {
    this.#nowMs = nowMs;
  }

  /** A series of commands begins. */
  start(): void {
    this.#startMs = this.#nowMs();
  }

  /** A command has ended. Returns the milliseconds since the previous one, or since `start`. */
  lap(): number {
    const startMs = this.#startMs;
    this.start();
    return this.#startMs - startMs;
  }
}

/** Counters of an HTTP listener since its start. */
export class HttpCounts {
  /** Responses by status code. */
  readonly answers = new Map<number, number>();
  /** Requests without a response yet. */
  inProgress = 0;
  /** Received bytes of request bodies. */
  bytesIn = 0;
  /** Sent bytes of response bodies, including streams. */
  bytesOut = 0;
  /** Open event streams. */
  streams = 0;
  /** Event streams that were ended because the client was too slow. */
  streamsDropped = 0;

  count(status: number): void {
    this.answers.set(status, (this.answers.get(status) ?? 0) + 1);
  }
}
