import type { Buffer } from "node:buffer";
import type { Clock, Timer } from "../base/clock.ts";
import { type Entropy, randomFraction } from "../base/entropy.ts";
import { messageOf } from "../base/errors.ts";
import type { LogFields, Logger } from "../base/log.ts";
import { RepeatedLines } from "../base/repeated_lines.ts";
import { FRAME, type Frame } from "./frame.ts";
import type { PeerIdentity, Purpose } from "./handshake.ts";
import { splitAddress } from "./address.ts";
import { type Net, type PeerListener, type PeerSocket, UNKNOWN_PEERS_MAX } from "./net.ts";
import {
  type ConnectionOptions,
  HANDSHAKE_TIMEOUT_MS,
  NOT_A_MEMBER,
  PeerConnection,
  REMOVED,
  SPEAKS_TLS,
  WRONG_SECRET,
} from "./peer_connection.ts";

export interface PeersOptions {
  readonly clock: Clock;
  readonly entropy: Entropy;
  readonly net: Net;
  readonly host: string;
  /** 0 picks a free port. */
  readonly port: number;
  /** The cluster's secret; while it is being changed, the former secret follows. */
  readonly secrets: readonly string[];
  readonly payloadBytesMax: number;
  readonly logger: Logger;
  readonly local: () => PeerIdentity;
  /** Why a peer is refused; undefined if it is accepted. */
  readonly refuse: (remote: PeerIdentity, purpose: Purpose) => string | undefined;
  /** Whether an unknown node may be a member that this node has not heard of yet. */
  readonly mayBeNew: (nodeId: number) => boolean;
  /** A message connection to `remote` is established. */
  readonly connected: (remote: PeerIdentity) => void;
  readonly disconnected: (nodeId: number) => void;
  /** A member has refused this node, because it was removed. */
  readonly removed?: () => void;
  /** The payload of a ping; empty: none. */
  readonly word: () => Uint8Array;
  /** A ping with a payload has arrived. */
  readonly heard: (from: number, word: Buffer) => void;
  /** A frame has arrived on a message connection. */
  readonly message: (from: number, frame: Frame) => void;
  /** A payload of this size is about to be sent to a member. */
  readonly sending?: (bytes: number) => void;
  /** A peer has opened a connection for requests or a snapshot. The handler gets its frames. */
  readonly accepted: (connection: PeerConnection) => FrameHandler;
}

/** Receives the frames of one connection, and the notice of its end. */
export interface FrameHandler {
  frame(frame: Frame): void;
  closed(reason: string): void;
}

const DIAL_RETRY_MS_MIN = 50;
const DIAL_RETRY_MS_MAX = 1000;
/** The node with the lower id lets the other dial first, so that only one connection is made. */
const DIAL_DELAY_MS = 300;
const PING_INTERVAL_MS = 2000;
/**
 * After this many pings in a row without any sign of the peer, its connection is closed. TCP alone
 * may need minutes to notice a cut, and as long again to recover after it.
 */
const PINGS_UNHEARD_MAX = 3;
/** Why a node refuses peers until it has founded or joined a cluster. */
export const IN_NO_CLUSTER = "this node is in no cluster yet";
/**
 * The other side gives its reason for ending TLS in an alert, but not every runtime passes it on.
 */
const TLS_ENDED = "it ended the connection during TLS: it may not trust this node's certificate, " +
  "which must be signed by its CA and allow clientAuth";

interface Member {
  readonly id: number;
  /** "" if unknown. */
  address: string;
  /**
   * The address at which another node reached the member while this node had no connection to it;
   * tried once.
   */
  foundAt: string | undefined;
  connection: PeerConnection | undefined;
  dialing: boolean;
  retryMs: number;
  timer: Timer | undefined;
}

/** This node's connections to the other members of its cluster. */
export class Peers {
  readonly #options: PeersOptions;
  readonly #repeated: RepeatedLines;
  readonly #members = new Map<number, Member>();
  readonly #handlers = new Map<PeerConnection, FrameHandler>();
  readonly #connections = new Set<PeerConnection>();
  #listener: PeerListener | undefined;
  #ping: Timer | undefined;
  #stopped = false;

  constructor(options: PeersOptions) {
    this.#options = options;
    this.#repeated = new RepeatedLines(options.logger, options.clock);
  }

  /** The port in use; 0 before `listen`. */
  get port(): number {
    return this.#listener?.port ?? 0;
  }

  /** Listens; rejects with the system's error if it cannot. */
  async listen(): Promise<void> {
    const { host, port, logger, net } = this.#options;
    this.#listener = await net.listen(
      { host, port },
      (socket) => this.#accept(socket),
      (error) => logger.error("peer listener failed", { error: error.message }),
      (from, reason) => this.#reportRefused(from, 0, reason),
    );
    if (this.#stopped) this.#listener.close();
    else this.#planPing();
  }

  /**
   * Keeps a message connection to each of these nodes, and closes those to all others. Existing
   * connections to `awaited` nodes stay: this node has yet to learn of their admission.
   */
  setMembers(
    addresses: ReadonlyMap<number, string>,
    awaited: (id: number) => boolean = () => false,
  ): void {
    for (const [id, member] of this.#members) {
      if (addresses.has(id)) continue;
      if (member.connection !== undefined && awaited(id)) continue;
      // Close it while the node is still a member, so that its end is reported like any other.
      member.connection?.close("it is no longer a member");
      this.#members.delete(id);
      member.timer?.cancel();
    }
    for (const [id, address] of addresses) {
      const member = this.#members.get(id);
      if (member === undefined) this.#addMember(id, address);
      else if (member.connection === undefined && member.address !== address) {
        const wasUnknown = member.address === "";
        member.address = address;
        if (wasUnknown && !member.dialing) this.#planDial(member, 0);
      }
    }
  }

  isConnected(id: number): boolean {
    return this.#members.get(id)?.connection !== undefined;
  }

  /** Whether the connection to a member speaks TLS. */
  isSecure(id: number): boolean {
    return this.#members.get(id)?.connection?.isSecure ?? false;
  }

  /** The members without a message connection. */
  missing(): number[] {
    return [...this.#members.values()].flatMap(({ id, connection }) => connection ? [] : id);
  }

  /** The address that a connected member gives as its own. */
  addressOf(id: number): string | undefined {
    return this.#members.get(id)?.connection?.remote.address;
  }

  /** Another node has reached a member at `address`. If not connected, this node dials it there. */
  found(id: number, address: string): void {
    const member = this.#members.get(id);
    if (member === undefined || member.connection !== undefined) return;
    if (address === member.address || address === member.foundAt) return;
    member.foundAt = address;
    if (!member.dialing) this.#planDial(member, 0);
  }

  /** The members with a message connection, as they have introduced themselves. */
  connected(): PeerIdentity[] {
    return [...this.#members.values()].flatMap(({ connection }) => connection?.remote ?? []);
  }

  /** Sends on the message connection. Returns false if there is none. */
  send(to: number, type: number, payload: Uint8Array): boolean {
    this.#options.sending?.(payload.length);
    return this.#members.get(to)?.connection?.send(type, payload) ?? false;
  }

  /**
   * Opens a separate connection to an address. Rejects with the reason if that fails. With
   * `isAnonymous`, this node names no cluster, so that a node of any cluster with its secret answers.
   */
  open(
    address: string,
    to: { readonly nodeId: number; readonly purpose: Purpose; readonly isAnonymous?: boolean },
    handler: FrameHandler,
  ): Promise<PeerConnection> {
    return new Promise((resolve, reject) => {
      this.#dial(address, to, {
        ...this.#connectionOptions(),
        ...to.isAnonymous && {
          local: () => ({ ...this.#options.local(), clusterId: "", nodeId: 0 }),
          refuse: () => undefined,
        },
        established: (connection) => {
          this.#handlers.set(connection, handler);
          resolve(connection);
        },
        closed: (connection, reason) => {
          this.#connections.delete(connection);
          if (this.#handlers.delete(connection)) handler.closed(reason);
          else reject(new Error(reason === "" ? "the connection was closed" : reason));
        },
      });
    });
  }

  get unsentBytes(): number {
    return [...this.#connections].reduce((sum, each) => sum + each.unsentBytes, 0);
  }

  stop(): void {
    this.#stopped = true;
    this.#ping?.cancel();
    this.#listener?.close();
    for (const { timer } of this.#members.values()) timer?.cancel();
    this.#members.clear();
    for (const connection of [...this.#connections]) connection.close("");
  }

  #addMember(id: number, address: string): void {
    const member = this.#newMember(id, address);
    this.#planDial(member, id > this.#options.local().nodeId ? DIAL_DELAY_MS : 0);
  }

  #newMember(id: number, address: string): Member {
    const member: Member = {
      id,
      address,
      foundAt: undefined,
      connection: undefined,
      dialing: false,
      retryMs: DIAL_RETRY_MS_MIN,
      timer: undefined,
    };
    this.#members.set(id, member);
    return member;
  }

  #planDial(member: Member, delayMs: number): void {
    member.timer?.cancel();
    member.timer = this.#options.clock.after(delayMs, () => this.#dialMember(member));
  }

  #dialMember(member: Member): void {
    if (this.#stopped || this.#members.get(member.id) !== member) return;
    if (member.connection !== undefined || member.dialing) return;
    const address = member.foundAt ?? member.address;
    // The member will dial this node, or another node will find it.
    if (address === "") return;
    member.dialing = true;
    try {
      this.#dial(address, { nodeId: member.id, purpose: "messages" }, {
        ...this.#connectionOptions(),
        closed: (connection, reason) => {
          this.#closed(connection, reason);
          this.#dialFailed(member, address, reason);
        },
      });
    } catch (error) {
      // The address is invalid: each member chooses its own.
      this.#dialFailed(member, address, messageOf(error));
    }
  }

  #dialFailed(member: Member, address: string, reason: string): void {
    member.dialing = false;
    if (member.foundAt === address) member.foundAt = undefined;
    // The member has dialed this node in the meantime.
    if (member.connection !== undefined) return;
    if (reason === REMOVED) this.#options.removed?.();
    if (reason !== "") this.#warn("no connection", { node: member.id, address, reason });
    member.retryMs = Math.min(member.retryMs * 2, DIAL_RETRY_MS_MAX);
    this.#planDial(member, member.retryMs * (0.5 + randomFraction(this.#options.entropy) / 2));
  }

  #dial(
    address: string,
    to: { readonly nodeId: number; readonly purpose: Purpose },
    options: ConnectionOptions,
    isClear = false,
  ): void {
    const { net } = this.#options;
    const socket = net.connect(splitAddress(address), isClear);
    const others = options.secrets.slice(1);
    const closed = (connection: PeerConnection, reason: string) => {
      const isTls = connection.mayHaveFailedByTls(reason);
      const why = isTls && reason === "" ? TLS_ENDED : reason;
      const isNextTried = others.length > 0 && reason.includes(WRONG_SECRET);
      const isClearNext = isTls && net.tls === "optional";
      if (this.#stopped || !(isNextTried || isClearNext)) return options.closed(connection, why);
      this.#connections.delete(connection);
      if (isClearNext) {
        this.#warn("TLS with a node failed: continuing in plaintext", { address, reason: why });
      }
      const secrets = isNextTried ? others : options.secrets;
      this.#dial(address, to, { ...options, secrets }, isClear || isClearNext);
    };
    this.#connections.add(PeerConnection.dial(socket, to, { ...options, closed }));
  }

  #accept(socket: PeerSocket): void {
    const { unknownPeersMax = UNKNOWN_PEERS_MAX } = this.#options.net;
    const ofShards = [...this.#handlers.keys()].filter(({ purpose }) => purpose === "shard").length;
    if (this.#stopped || this.#connections.size - this.#members.size - ofShards > unknownPeersMax) {
      socket.on("error", () => {});
      socket.destroy();
      return;
    }
    const connection = PeerConnection.accept(socket, this.#connectionOptions());
    this.#connections.add(connection);
  }

  #connectionOptions(): ConnectionOptions {
    const { clock, entropy, local, secrets, payloadBytesMax, net } = this.#options;
    return {
      clock,
      entropy,
      local,
      secrets,
      payloadBytesMax,
      isTlsRequired: net.tls === "required",
      refuse: (remote, purpose) => this.#refuse(remote, purpose),
      established: (connection) => this.#established(connection),
      frame: (connection, frame) => this.#frame(connection, frame),
      closed: (connection, reason) => this.#closed(connection, reason),
    };
  }

  #refuse(remote: PeerIdentity, purpose: Purpose): string | undefined {
    const present = this.#members.get(remote.nodeId)?.connection;
    const isAnother = purpose === "messages" && present !== undefined &&
      present.pingsUnheard < 2 && present.remote.runs[0] !== remote.runs[0];
    if (isAnother) {
      return `node ${remote.nodeId} is connected already, as another process: ` +
        "one of the two runs on a copy of the other's data directory";
    }
    const reason = this.#options.refuse(remote, purpose);
    if (reason !== undefined || purpose !== "messages") return reason;
    const isLetIn = this.#members.has(remote.nodeId) || this.#options.mayBeNew(remote.nodeId);
    return isLetIn ? undefined : NOT_A_MEMBER;
  }

  #established(connection: PeerConnection): void {
    if (connection.purpose !== "messages") {
      const handler = this.#options.accepted(connection);
      // `accepted` may have closed the connection: its handler then gets no more calls.
      if (connection.isEstablished) this.#handlers.set(connection, handler);
      return;
    }
    const { nodeId, address } = connection.remote;
    if (this.#stopped) return connection.close("");
    let member = this.#members.get(nodeId);
    if (member === undefined) {
      if (!this.#options.mayBeNew(nodeId)) {
        return connection.close(NOT_A_MEMBER);
      }
      // Keep the node until the next `setMembers`, which either confirms or removes it.
      member = this.#newMember(nodeId, address);
    }
    member.dialing = false;
    const existing = member.connection;
    if (existing !== undefined) {
      if (this.#isTheBetter(existing, connection)) return connection.close("");
      member.connection = undefined;
      existing.close("");
      // Another run means that the former process is gone. The same run continues over the new
      // connection.
      if (existing.remote.runs[0] !== connection.remote.runs[0]) this.#options.disconnected(nodeId);
    }
    member.connection = connection;
    member.address = address;
    member.retryMs = DIAL_RETRY_MS_MIN;
    member.timer?.cancel();
    this.#options.logger.info("connected", { node: nodeId, address });
    connection.send(FRAME.ping, this.#options.word());
    this.#options.connected(connection.remote);
  }

  /**
   * Whether to keep the existing connection. If both nodes dial at the same time, both keep the
   * connection that the higher id has opened. A peer that dials later, or after a restart, has lost
   * the existing one, even if this side still sees it as open.
   */
  #isTheBetter(existing: PeerConnection, connection: PeerConnection): boolean {
    if (existing.remote.runs[0] !== connection.remote.runs[0]) return false;
    if (existing.ageMs > HANDSHAKE_TIMEOUT_MS) return false;
    const higherDials = connection.remote.nodeId < this.#options.local().nodeId;
    return existing.dialed === higherDials && connection.dialed !== higherDials;
  }

  #frame(connection: PeerConnection, frame: Frame): void {
    const handler = this.#handlers.get(connection);
    if (handler !== undefined) return handler.frame(frame);
    if (frame.type !== FRAME.ping) this.#options.message(connection.remote.nodeId, frame);
    else if (frame.payload.length > 0) this.#options.heard(connection.remote.nodeId, frame.payload);
  }

  #closed(connection: PeerConnection, reason: string): void {
    this.#connections.delete(connection);
    const handler = this.#handlers.get(connection);
    if (handler !== undefined) {
      this.#handlers.delete(connection);
      return handler.closed(reason);
    }
    const { nodeId } = connection.remote;
    const member = this.#members.get(nodeId);
    if (member?.connection === connection) {
      member.connection = undefined;
      this.#options.logger.info("disconnected", { node: nodeId, reason });
      this.#options.disconnected(nodeId);
      this.#planDial(member, DIAL_RETRY_MS_MIN);
    } else if (!connection.dialed && reason !== "") {
      this.#reportRefused(connection.remoteAddress, nodeId, reason);
    }
  }

  #reportRefused(from: string, node: number, reason: string): void {
    // The peer's port differs each time, so the key leaves it out.
    const key = `${from.replace(/:\d+$/, "")} ${node} ${reason}`;
    this.#warn("peer refused", { from, node, reason }, key);
  }

  /**
   * Logs a warning, or at the level info what is normal during a bootstrap or a membership change.
   */
  #warn(message: string, fields: LogFields & { readonly reason: string }, key?: string): void {
    const isNormal = [IN_NO_CLUSTER, SPEAKS_TLS].some((reason) => fields.reason.endsWith(reason));
    const level = isNormal ? "info" : "warn";
    this.#repeated.log(level, message, fields, key);
  }

  #planPing(): void {
    this.#ping = this.#options.clock.after(PING_INTERVAL_MS, () => {
      this.#planPing();
      this.#pingAll();
    });
  }

  #pingAll(): void {
    const word = this.#options.word();
    for (const { connection } of this.#members.values()) {
      if (connection === undefined) continue;
      if (connection.pingsUnheard >= PINGS_UNHEARD_MAX) connection.close("it does not respond");
      else if (connection.send(FRAME.ping, word)) connection.pingsUnheard++;
    }
  }
}
