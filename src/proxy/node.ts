import { minOf } from "../base/arrays.ts";
import { PROXY_MOVE_MS } from "../base/failure_detectors.ts";
import { PROXY_SESSION_CERTAIN_MS } from "../constants.ts";
import type { Report, ShardPorts } from "../listeners/proxied/wire.ts";
import { hostPort } from "../runtime/addresses.ts";
import type { HostPort } from "../transport/address.ts";
import { type ConnectionEvents, NodeConnection } from "./connection.ts";
import {
  type Failure,
  NEEDS_TLS,
  NOT_ACCEPTED,
  NOT_ANSWERED_YET,
  SILENT,
  UNANSWERED,
} from "./failures.ts";
import type { ProxyOutside } from "./outside.ts";

/** The interval of the probes while no request waits. */
const PROBE_MS = 2000;
/** The pause between two attempts to connect while no request waits. */
const REDIAL_MS = 500;
/** The timeout of an attempt to connect. */
const DIAL_MS = 5000;
/**
 * The interval of trial connections, which detect a certificate that has expired since connecting.
 */
const VERIFY_MS = 60_000;
/**
 * The upper limit of a node's silence timeout, and of a client's wait at a node that it must leave.
 */
export const PATIENCE_MS_MAX = 5000;
/**
 * The minimum silence timeout on a congested link, where TCP may need two or three timeouts to
 * resend a dropped packet.
 */
const CONGESTED_MS = 3000;
/** The silence timeout is at least this multiple of the node's longest recent delay. */
const DELAY_FACTOR = 3;
/** The time constant with which the longest recent delay decays. */
const DELAY_DECAY_MS = 120_000;
/**
 * The silence that is allowed for each client that moves to a node, whose CPU share may be small.
 */
const MOVE_MS = 20;
/**
 * How many round-trip samples are taken right after connecting, and how many recent ones are kept.
 */
const ROUND_TRIPS = { first: 3, kept: 16 } as const;
/**
 * From this round-trip time on, a node is distant and gets bulk connections (bulk_pool.ts). Below
 * it, one connection carries megabytes a second even with packet loss.
 */
const DISTANT_MS = 5;
/**
 * Input is sent with the last log time that the node has reported. That time may be at most this
 * old, because the cluster accepts only recent log times.
 */
const LOG_TIME_AGE_MS_MAX = PROXY_SESSION_CERTAIN_MS / 6;

/**
 * How well a node serves. A higher rank is preferred.
 *
 * - `unused`: the node has failed, or the proxy may not use it.
 * - `waits`: commands would wait on the node, for example during an election.
 * - `drains`: the node serves, but will stop soon, is slow, or is a deposed leader.
 * - `serves`: the node serves normally.
 */
export const RANK = { unused: 0, waits: 1, drains: 2, serves: 3 } as const;

export interface NodeOptions {
  readonly outside: ProxyOutside;
  /** The window for the output of each stream. */
  readonly windowBytes: () => number;
  /** Undefined while the cluster has one shard. */
  readonly shardPorts?: () => ShardPorts | undefined;
  /**
   * Called on each status report or failure. `resumes`: the previous log time was too old
   * (`hasRecentLogTime`), so input may have waited for this report.
   */
  readonly onChange: (node: Node, resumes: boolean) => void;
}

/** One address of a node. Keeps a connection open, and measures the node's latency. */
export class Node implements ConnectionEvents {
  readonly address: HostPort;
  readonly name: string;
  /** Undefined until the node has answered on the connection. */
  connection: NodeConnection | undefined;
  /** Why the last connection attempt failed, or why the connection in use ended. */
  failure: Failure | undefined = NOT_ANSWERED_YET;
  /** A value of `RANK`, set by `Nodes`. */
  rank: number = RANK.unused;
  /** When `rank` last changed. */
  rankChangedMs = 0;
  /** When the last report arrived. */
  lastReportMs = 0;
  /** Whether a request has waited for this node since the last tick. */
  isAwaited = false;
  readonly #options: NodeOptions;
  /** Identifies this proxy, so that the node can close the connections that a new one replaces. */
  readonly #secret: string;
  /** A new connection. It replaces the current one only if the current one is silent. */
  #trial: NodeConnection | undefined;
  #sinceDialMs = Infinity;
  #sinceProbeMs = 0;
  #tlsCheckMs = -Infinity;
  #speaksTls = false;
  /** When the last answered probe was sent. */
  #answeredProbeMs = -Infinity;
  readonly #roundTripsMs: number[] = [];
  /** The longest recent silence of the node. */
  #longestDelayMs = 0;
  /** The silence that is allowed because clients have just moved here: see `countMove`. */
  #moveAllowanceMs = 0;

  constructor(address: HostPort, options: NodeOptions) {
    this.address = address;
    this.name = hostPort(address.host, address.port);
    this.#options = options;
    this.#secret = options.outside.randomName();
  }

  get report(): Report | undefined {
    return this.connection?.report;
  }

  get serves(): boolean {
    return this.rank >= RANK.drains;
  }

  get roundTripMs(): number {
    return minOf(this.#roundTripsMs, PATIENCE_MS_MAX);
  }

  /** The silence timeout: how long the node may be silent before it counts as failed. */
  get silenceTimeoutMs(): number {
    // An election timeout is random, between one and two times the reported value: take the mean.
    const electionMs = 1.5 * (this.report?.electionTimeoutMs ?? 0);
    const delayMs = DELAY_FACTOR * this.#longestDelayMs;
    return Math.min(
      Math.max(PROXY_MOVE_MS, delayMs, electionMs, this.#moveAllowanceMs),
      PATIENCE_MS_MAX,
    );
  }

  get isSilent(): boolean {
    const { connection } = this;
    if (connection === undefined) return false;
    return connection.silentMs >=
      Math.max(this.silenceTimeoutMs, connection.mayBeCongested ? CONGESTED_MS : 0);
  }

  /** Whether the last log time from this node is recent. False after the proxy was suspended. */
  hasRecentLogTime(nowMs: number): boolean {
    return nowMs - this.#answeredProbeMs < LOG_TIME_AGE_MS_MAX;
  }

  /**
   * Extends the silence timeout for a client that moves here. Leaving a node that is slow only
   * because it restores many clients would double the work.
   */
  countMove(): void {
    this.#moveAllowanceMs = Math.min(this.#moveAllowanceMs + MOVE_MS, PATIENCE_MS_MAX);
  }

  /** `isNeeded`: clients wait for any node. */
  tick(intervalMs: number, isNeeded: boolean): void {
    const { connection, isAwaited } = this;
    this.isAwaited = false;
    this.#sinceDialMs += intervalMs;
    this.#moveAllowanceMs = Math.max(0, this.#moveAllowanceMs - intervalMs);
    this.#longestDelayMs *= 1 - intervalMs / DELAY_DECAY_MS;
    if (this.#sinceDialMs >= DIAL_MS) this.#trial?.close(SILENT);
    if (connection === undefined) {
      return this.tryNewConnection(isNeeded && !this.failure?.isLasting ? 0 : REDIAL_MS);
    }
    this.#sinceProbeMs += intervalMs;
    if (this.#sinceProbeMs >= PROBE_MS) {
      this.#sinceProbeMs = 0;
      connection.probe(/* withMembers */ true);
    } else if (
      (isAwaited && connection.quietMs > 0) || this.#roundTripsMs.length < ROUND_TRIPS.first
    ) {
      connection.probe();
    }
    connection.tick(intervalMs);
    // A firewall may have dropped this connection alone, and TCP may retry only much later.
    if (this.isSilent) this.tryNewConnection(REDIAL_MS);
    else this.tryNewConnection(this.failure ? DIAL_MS : VERIFY_MS);
  }

  /** Tries a new connection, unless one was tried within `ageMs`. */
  tryNewConnection(ageMs: number): void {
    if (this.#trial !== undefined || this.#sinceDialMs < ageMs) return;
    const { outside } = this.#options;
    this.#sinceDialMs = 0;
    const socket = outside.connect(this.address);
    this.#trial = new NodeConnection(socket, this.#secret, outside, this);
  }

  close(): void {
    for (const each of [this.#trial, this.connection]) each?.close({ reason: "it is not used" });
  }

  onReport(connection: NodeConnection, askedMs: number | undefined): void {
    const { outside: { clock }, windowBytes, onChange } = this.#options;
    const nowMs = clock.monotonicMs();
    const former = this.connection;
    if (connection === this.#trial) {
      this.#trial = this.failure = undefined;
      this.#speaksTls = false;
      // The trial has succeeded, but is not needed while the current connection works.
      if (former !== undefined && !this.isSilent) return connection.close(SILENT);
      this.connection = connection;
      connection.setWindow(windowBytes());
      connection.setShardPorts(this.#options.shardPorts?.());
    }
    const resumes = !this.hasRecentLogTime(nowMs);
    this.lastReportMs = nowMs;
    if (askedMs !== undefined) {
      this.#answeredProbeMs = askedMs;
      if (this.#roundTripsMs.push(nowMs - askedMs) > ROUND_TRIPS.kept) this.#roundTripsMs.shift();
      const isDistant = this.#roundTripsMs.length >= ROUND_TRIPS.first &&
        this.roundTripMs >= DISTANT_MS;
      connection.useBulkConnections(isDistant, this.address);
    }
    onChange(this, resumes);
    if (former !== connection) former?.close(SILENT);
  }

  onSilenceEnded(_connection: NodeConnection, silentMs: number): void {
    const { silenceTimeoutMs } = this;
    this.#longestDelayMs = Math.max(this.#longestDelayMs, Math.min(silentMs, silenceTimeoutMs));
    if (this.rank === RANK.unused) this.#options.onChange(this, /* resumes */ false);
  }

  onClosed(connection: NodeConnection, failure: Failure): void {
    if (connection === this.connection) this.connection = undefined;
    else if (connection === this.#trial) this.#trial = undefined;
    else return;
    const diagnosis = failure === UNANSWERED && this.#speaksTls ? NEEDS_TLS : failure;
    // A node that stops during a handshake causes the same failure, but only once. So the failure
    // counts as lasting only when it repeats.
    this.failure = diagnosis === NOT_ACCEPTED && this.failure?.reason !== diagnosis.reason
      ? { reason: diagnosis.reason }
      : diagnosis;
    if (failure === UNANSWERED && connection.report === undefined) void this.#checkForTls();
    this.#options.onChange(this, /* resumes */ false);
  }

  /**
   * Probes for TLS, because a TLS port closes a plaintext connection in the same way as a load
   * balancer without a backend.
   */
  async #checkForTls(): Promise<void> {
    const { clock, speaksTls } = this.#options.outside;
    if (speaksTls === undefined || clock.monotonicMs() - this.#tlsCheckMs < DIAL_MS) return;
    this.#tlsCheckMs = clock.monotonicMs();
    this.#speaksTls = await speaksTls(this.address);
  }
}
