import type { Logger } from "../base/log.ts";
import { HTTP_CONNECTIONS_MAX } from "../constants.ts";
import { ConnectionLimit, type ConnectionLimits } from "../listeners/connection_limit.ts";
import { descriptorLimit, listenBacklog, openDescriptors } from "../runtime/descriptors.ts";
import { RUNTIME_NAME } from "../runtime/runtime.ts";
import type { MemoryBudget } from "../server/memory/budget.ts";
import type { RepeatedLines } from "../base/repeated_lines.ts";
import { LOG_DESCRIPTORS_MAX } from "../storage/log/rotation.ts";

/** The assumed number of open descriptors, if the system does not report it. */
const OPEN_DEFAULT = 40;
/** The least that a node reserves: for its log, and for its other files, threads and peers. */
const RESERVED_MIN = LOG_DESCRIPTORS_MAX + 48;
/** The share of all clients that one protocol may take, so that the other remains usable. */
const PROTOCOL_SHARE = 3 / 4;
/** A node serves this many clients even if the reserves do not fit. */
const CLIENTS_MIN = 8;
/**
 * RESP and HTTP may each have this many connections even when connections have used up their memory
 * budget, so that one protocol cannot lock out the other.
 */
const RESERVED_CLIENTS = 64;

/**
 * Divides the file descriptors of the process, so that incoming connections can never use up those
 * that the node needs for its databases, snapshots, threads and outgoing connections.
 */
export class DescriptorBudget {
  /** The highest possible `maxclients`. */
  readonly maxclients: number;
  /**
   * The limit on connections to the peer port beyond one for each member. It applies separately to
   * those in a TLS handshake and to those past it.
   */
  readonly unknownPeersMax: number;
  /** Whether the limit is too low for the reserves. */
  readonly #isTooLow: boolean;
  /** The process's limit on file descriptors. */
  readonly #limit: number;
  /** Counts the served clients of all protocols. */
  readonly #clients: ConnectionLimit;
  /** Counts the connections that are open only to be refused. */
  readonly #refused: ConnectionLimit;
  #isOutOfMemory = (): boolean => false;

  constructor(limit = descriptorLimit(), open = openDescriptors() ?? OPEN_DEFAULT) {
    // Each reserve is `limit / divisor`, clamped to the range from `min` to `max`.
    const fractionOfLimit = (divisor: number, min: number, max: number) =>
      Math.min(Math.max(Math.floor(limit / divisor), min), max);
    // Deno 2.9.6 takes a descriptor for each connection that waits at a port.
    const reservedForNode = open + fractionOfLimit(8, RESERVED_MIN, 256) +
      (RUNTIME_NAME === "deno" ? listenBacklog() : 0);
    const refused = fractionOfLimit(64, 4, 128);
    this.#limit = limit;
    this.unknownPeersMax = fractionOfLimit(32, 12, 256);
    const leftForClients = limit - reservedForNode - refused - 2 * this.unknownPeersMax;
    const clients = Math.max(leftForClients, CLIENTS_MIN);
    this.#isTooLow = leftForClients < CLIENTS_MIN;
    this.maxclients = Math.floor(clients * PROTOCOL_SHARE);
    this.#clients = new ConnectionLimit(() => clients);
    this.#refused = new ConnectionLimit(() => refused);
  }

  /** Logs a warning if the limit is too low for the configured value of `maxclients`. */
  warnIfTooLow(logger: Logger, wantedMaxclients: number): void {
    if (wantedMaxclients <= this.maxclients && !this.#isTooLow) return;
    const effect = this.#isTooLow ? "the node may run out of them" : "maxclients is lowered";
    logger.warn(`too few file descriptors: ${effect}. Raise ulimit -n, or LimitNOFILE in systemd`, {
      limit: this.#limit,
      maxclients: Math.min(wantedMaxclients, this.maxclients),
    });
  }

  /** Adds the connections to the memory budget, which then limits their number too. */
  openAccount(budget: MemoryBudget, lines: RepeatedLines): void {
    const bytes = budget.plan.limits.connections;
    this.#isOutOfMemory = () => {
      // Allow 50 % more unless memory is short, because most connections use less than their
      // estimate.
      if (this.#clients.bytes < (budget.isShort ? bytes : 1.5 * bytes)) return false;
      lines.log("warn", "connections fill their memory account: add memory, or use fewer", {
        bytes,
      });
      return true;
    };
    budget.open("connections", {
      bytes: () => this.#clients.bytes,
      shrink: (bytesMax) => this.#clients.shrink(bytesMax, budget.onEvicted),
    });
  }

  /** The limits for all RESP listeners together. `clientsMax` is the current `maxclients`. */
  forResp(clientsMax: () => number): ConnectionLimits {
    const max = () => Math.min(clientsMax(), this.#isOutOfMemory() ? RESERVED_CLIENTS : Infinity);
    return { served: new ConnectionLimit(max, this.#clients), refused: this.#refused };
  }

  /** The limits for HTTP and HTTPS together. They work as those for RESP, with their own count. */
  forHttp(): ConnectionLimits {
    return this.forResp(() => Math.min(this.maxclients, HTTP_CONNECTIONS_MAX));
  }
}
