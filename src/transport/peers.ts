import type { Buffer } from "node:buffer";
import type { Clock, Timer } from "../base/clock.ts";
import { type Entropy, randomFraction, randomHex } from "../base/entropy.ts";
import { messageOf } from "../base/errors.ts";
import type { LogFields, Logger } from "../base/log.ts";
import { RepeatedLines } from "../base/repeated_lines.ts";
import { NONCE_BYTES, type PeerIdentity, type Purpose, WrongSecrets } from "./handshake.ts";
import { MemberLink, type Priority, type Transfer } from "./member_link.ts";
import { FRAME, type Frame } from "./frame.ts";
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
  readonly secrets: {
    /** The secrets that this node tries, in order, when it dials. */
    secretsToOffer(): readonly string[];
    readonly acceptedSecrets: ConnectionOptions["acceptedSecrets"];
  };
  readonly payloadBytesMax: number;
  readonly logger: Logger;
  readonly local: () => PeerIdentity;
  /** Why a peer is refused; undefined if it is accepted. */
  readonly refuse: (remote: PeerIdentity, purpose: Purpose) => string | undefined;
  readonly tooOld?: ConnectionOptions["tooOld"];
  /** Whether an unknown node may be a member that this node has not heard of yet. */
  readonly mayBeNew: (nodeId: number) => boolean;
  /** A message connection to `remote` is established. */
  readonly onConnected: (remote: PeerIdentity) => void;
  readonly onDisconnected: (nodeId: number) => void;
  /** Called repeatedly during a large transfer from or to a member. */
  readonly transferring?: (nodeId: number, transfer: Transfer) => void;
  /** The control connection to a connected member has ended, so urgent frames may be lost. */
  readonly interrupted?: (nodeId: number) => void;
  /** A member has refused this node, because it was removed. */
  readonly removed?: () => void;
  /** A node of another cluster, or of none, has refused this node at a member's address. */
  readonly stranger?: (address: string) => void;
  /** Returns the payload for the next ping, which may be empty. */
  readonly pingPayload: () => Uint8Array;
  /** A ping with a payload has arrived. */
  readonly onPing: (from: number, payload: Buffer) => void;
  /** A frame has arrived on a message connection. */
  readonly onMessage: (from: number, frame: Frame) => void;
  /** A payload of this size is about to be sent to a member. */
  readonly sending?: (bytes: number) => void;
  /** A peer has opened a connection for requests or a snapshot. The handler gets its frames. */
  readonly onAccepted: (connection: PeerConnection) => FrameHandler;
}

/** Receives the frames of one connection, and the notice of its end. */
export interface FrameHandler {
  frame(frame: Frame): void;
  closed(reason: string): void;
}

const DIAL_RETRY_MS_MIN = 50;
const DIAL_RETRY_MS_MAX = 1000;
/**
 * How long the node with the lower id waits before it dials, so that only one connection is made.
 */
const DIAL_DELAY_MS = 300;
const PING_INTERVAL_MS = 2000;
/** Why a node refuses peers until it has founded or joined a cluster. */
export const IN_NO_CLUSTER = "this node is in no cluster yet";
/** Why a member refuses a node of another cluster. */
export const OTHER_CLUSTER = "it belongs to another cluster";
const NO_LINK = "its message connection has ended";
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
  link: MemberLink | undefined;
  dialing: boolean;
  retryMs: number;
  timer: Timer | undefined;
}

/** Whether two identities are of the same start of a node. `runs[0]` is that start's random id. */
function isSameRun(a: PeerIdentity, b: PeerIdentity): boolean {
  return a.runs[0] === b.runs[0];
}

/**
 * This node's connections to the other members of its cluster. Keeps at most one link
 * (member_link.ts) to each member, and redials with exponential backoff when a link ends. Frames
 * for a member without a link are dropped, not queued.
 */
export class Peers {
  readonly #options: PeersOptions;
  readonly #repeatedLines: RepeatedLines;
  readonly #wrongSecrets: WrongSecrets;
  readonly #members = new Map<number, Member>();
  readonly #handlers = new Map<PeerConnection, FrameHandler>();
  readonly #connections = new Set<PeerConnection>();
  #listener: PeerListener | undefined;
  #pingTimer: Timer | undefined;
  #lastPingAtMs = Infinity;
  #isStopped = false;

  constructor(options: PeersOptions) {
    this.#options = options;
    this.#wrongSecrets = new WrongSecrets(options.clock);
    this.#repeatedLines = new RepeatedLines(options.logger, options.clock);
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
      (from, reason) => this.#reportRefused(from, /* node */ 0, reason),
    );
    if (this.#isStopped) this.#listener.close();
    else this.#schedulePing();
  }

  /**
   * Keeps a message connection to each of these nodes, and closes the connections to all others.
   * Existing connections to `isAwaited` nodes stay open, because this node has not yet learned that
   * they were added.
   */
  setMembers(
    addresses: ReadonlyMap<number, string>,
    isAwaited: (id: number) => boolean = () => false,
  ): void {
    for (const [id, member] of this.#members) {
      if (addresses.has(id)) continue;
      if (member.link !== undefined && isAwaited(id)) continue;
      // Close it while the node is still a member, so that its end is reported like any other.
      member.link?.close("it is no longer a member");
      this.#members.delete(id);
      member.timer?.cancel();
    }
    for (const [id, address] of addresses) {
      const member = this.#members.get(id);
      if (member === undefined) this.#addMember(id, address);
      else if (member.link === undefined && member.address !== address) {
        const wasUnknown = member.address === "";
        member.address = address;
        if (wasUnknown && !member.dialing) this.#scheduleDial(member, 0);
      }
    }
  }

  isConnected(id: number): boolean {
    return this.#members.get(id)?.link !== undefined;
  }

  /** Whether the connection to a member speaks TLS. */
  isSecure(id: number): boolean {
    return this.#members.get(id)?.link?.messages.isSecure ?? false;
  }

  /** The members without a message connection. */
  disconnectedIds(): number[] {
    return [...this.#members.values()].flatMap(({ id, link }) => link ? [] : id);
  }

  /** The address that a connected member gives as its own. */
  addressOf(id: number): string | undefined {
    return this.#members.get(id)?.link?.messages.remote.address;
  }

  /** Another node has reached a member at `address`. If not connected, this node dials it there. */
  onMemberFound(id: number, address: string): void {
    const member = this.#members.get(id);
    if (member === undefined || member.link !== undefined) return;
    if (address === member.address || address === member.foundAt) return;
    member.foundAt = address;
    if (!member.dialing) this.#scheduleDial(member, 0);
  }

  /** The identities of the members with a message connection, from their handshakes. */
  connectedPeers(): PeerIdentity[] {
    return [...this.#members.values()].flatMap(({ link }) => link?.messages.remote ?? []);
  }

  /** Sends a frame to a member. Returns false if it is not connected. */
  send(to: number, type: number, payload: Uint8Array, priority: Priority = "ordered"): boolean {
    this.#options.sending?.(payload.length);
    return this.#members.get(to)?.link?.send(type, payload, priority) ?? false;
  }

  /**
   * Call it repeatedly during a long event loop iteration. Sends keepalives if pings are overdue.
   */
  keepAliveIfOverdue(): void {
    if (this.#options.clock.monotonicMs() - this.#lastPingAtMs < 1.5 * PING_INTERVAL_MS) return;
    for (const { link } of this.#members.values()) link?.pingImmediately();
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
        onEstablished: (connection) => {
          this.#handlers.set(connection, handler);
          resolve(connection);
        },
        onClosed: (connection, reason) => {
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
    this.#isStopped = true;
    this.#pingTimer?.cancel();
    this.#wrongSecrets.stop();
    this.#listener?.close();
    const members = [...this.#members.values()];
    this.#members.clear();
    for (const { timer, link } of members) {
      timer?.cancel();
      link?.close("");
    }
    for (const connection of [...this.#connections]) connection.close("");
  }

  #addMember(id: number, address: string): void {
    const member = this.#newMember(id, address);
    this.#scheduleDial(member, id > this.#options.local().nodeId ? DIAL_DELAY_MS : 0);
  }

  #newMember(id: number, address: string): Member {
    const member: Member = {
      id,
      address,
      foundAt: undefined,
      link: undefined,
      dialing: false,
      retryMs: DIAL_RETRY_MS_MIN,
      timer: undefined,
    };
    this.#members.set(id, member);
    return member;
  }

  #scheduleDial(member: Member, delayMs: number): void {
    member.timer?.cancel();
    member.timer = this.#options.clock.after(delayMs, () => this.#dialMember(member));
  }

  #dialMember(member: Member): void {
    if (this.#isStopped || this.#members.get(member.id) !== member) return;
    if (member.link !== undefined || member.dialing) return;
    const address = member.foundAt ?? member.address;
    // The member will dial this node, or another node will find it.
    if (address === "") return;
    member.dialing = true;
    try {
      this.#dial(address, { nodeId: member.id, purpose: "messages" }, {
        ...this.#connectionOptions(),
        onClosed: (connection, reason) => {
          this.#onClosed(connection, reason);
          this.#onDialFailed(member, address, reason);
        },
      });
    } catch (error) {
      // The address may be invalid, because each member advertises its own.
      this.#onDialFailed(member, address, messageOf(error));
    }
  }

  #onDialFailed(member: Member, address: string, reason: string): void {
    member.dialing = false;
    if (member.foundAt === address) member.foundAt = undefined;
    // The member has dialed this node in the meantime.
    if (member.link !== undefined) return;
    if (reason === REMOVED) this.#options.removed?.();
    if (reason.endsWith(OTHER_CLUSTER) || reason.endsWith(IN_NO_CLUSTER)) {
      this.#options.stranger?.(address);
    }
    if (reason !== "") this.#warn("no connection", { node: member.id, address, reason });
    member.retryMs = Math.min(member.retryMs * 2, DIAL_RETRY_MS_MAX);
    this.#scheduleDial(member, member.retryMs * (0.5 + randomFraction(this.#options.entropy) / 2));
  }

  /**
   * Opens a connection. Retries with the next of `secrets` if the peer refuses the first, and in
   * plaintext (`isPlaintext`) if TLS fails and is optional.
   */
  #dial(
    address: string,
    to: { readonly nodeId: number; readonly purpose: Purpose },
    options: ConnectionOptions,
    isPlaintext = false,
    secrets = this.#options.secrets.secretsToOffer(),
  ): void {
    const { net } = this.#options;
    const socket = net.connect(splitAddress(address), isPlaintext);
    // A node without any secret still dials, so that the refusal tells it what is missing.
    const [secret = randomHex(this.#options.entropy, NONCE_BYTES), ...otherSecrets] = secrets;
    const onClosed = (connection: PeerConnection, reason: string) => {
      const isTlsFailure = connection.mayHaveFailedByTls(reason);
      const why = isTlsFailure && reason === "" ? TLS_ENDED : reason;
      const triesNextSecret = otherSecrets.length > 0 && reason.includes(WRONG_SECRET);
      const retriesInPlaintext = isTlsFailure && net.tls === "optional";
      if (this.#isStopped || !(triesNextSecret || retriesInPlaintext)) {
        return options.onClosed(connection, why);
      }
      this.#connections.delete(connection);
      if (retriesInPlaintext) {
        this.#warn("TLS with a node failed: continuing in plaintext", { address, reason: why });
      }
      const nextSecrets = triesNextSecret ? otherSecrets : secrets;
      this.#dial(address, to, options, isPlaintext || retriesInPlaintext, nextSecrets);
    };
    this.#connections.add(
      PeerConnection.dial(socket, { ...to, address }, { ...options, secret, onClosed }),
    );
  }

  #accept(socket: PeerSocket): void {
    const { unknownPeersMax = UNKNOWN_PEERS_MAX } = this.#options.net;
    const exemptConnections =
      [...this.#handlers.keys()].filter(({ purpose }) =>
        purpose === "shard" || purpose === "control"
      ).length;
    const unknownPeers = this.#connections.size - this.#members.size - exemptConnections;
    if (this.#isStopped || unknownPeers > unknownPeersMax) {
      socket.on("error", () => {});
      socket.destroy();
      return;
    }
    const connection = PeerConnection.accept(socket, this.#connectionOptions());
    this.#connections.add(connection);
  }

  #connectionOptions(): ConnectionOptions {
    const { clock, entropy, local, secrets, payloadBytesMax, net, tooOld } = this.#options;
    return {
      clock,
      entropy,
      local,
      tooOld,
      acceptedSecrets: (remote, purpose) => secrets.acceptedSecrets(remote, purpose),
      payloadBytesMax,
      isTlsRequired: net.tls === "required",
      refuse: (remote, purpose) => {
        this.#wrongSecrets.onProven(remote);
        return this.#refusalReason(remote, purpose);
      },
      onEstablished: (connection) => this.#onEstablished(connection),
      onFrame: (connection, frame) => this.#onFrame(connection, frame),
      onClosed: (connection, reason) => this.#onClosed(connection, reason),
    };
  }

  /** Why a peer that has proven the secret is refused; undefined if it is accepted. */
  #refusalReason(remote: PeerIdentity, purpose: Purpose): string | undefined {
    const existing = this.#members.get(remote.nodeId)?.link?.messages;
    if (purpose === "control") {
      const isSameProcess = existing?.remote.clusterId === remote.clusterId &&
        isSameRun(existing.remote, remote);
      return isSameProcess ? undefined : NO_LINK;
    }
    // Another run while the current connection still answers pings means two live processes. One
    // unheard ping is normal, because the counter rises when a ping is sent.
    const isAnotherProcess = purpose === "messages" && existing !== undefined &&
      existing.pingsUnheard < 2 && !isSameRun(existing.remote, remote);
    if (isAnotherProcess) {
      return `node ${remote.nodeId} is connected already, as another process: ` +
        "one of the two runs on a copy of the other's data directory";
    }
    const reason = this.#options.refuse(remote, purpose);
    if (reason !== undefined || purpose !== "messages") return reason;
    const isAllowed = this.#members.has(remote.nodeId) || this.#options.mayBeNew(remote.nodeId);
    return isAllowed ? undefined : NOT_A_MEMBER;
  }

  #onEstablished(connection: PeerConnection): void {
    if (connection.purpose === "control") return this.#attachControl(connection);
    if (connection.purpose !== "messages") {
      const handler = this.#options.onAccepted(connection);
      // `onAccepted` may have closed the connection: its handler then gets no more calls.
      if (connection.isEstablished) this.#handlers.set(connection, handler);
      return;
    }
    const { nodeId, address } = connection.remote;
    if (this.#isStopped) return connection.close("");
    let member = this.#members.get(nodeId);
    if (member === undefined) {
      if (!this.#options.mayBeNew(nodeId)) {
        return connection.close(NOT_A_MEMBER);
      }
      // Keep the node until the next `setMembers`, which either confirms or removes it.
      member = this.#newMember(nodeId, address);
    }
    member.dialing = false;
    const former = member.link;
    if (former !== undefined) {
      const existing = former.messages;
      if (this.#keepsExisting(existing, connection)) return connection.close("");
      member.link = undefined;
      former.close("");
      // The same run continues over the new connection. Otherwise the former process is gone.
      if (!isSameRun(existing.remote, connection.remote)) this.#options.onDisconnected(nodeId);
    }
    const { clock, transferring } = this.#options;
    const link = member.link = new MemberLink(
      connection,
      clock,
      (transfer) => transferring?.(nodeId, transfer),
    );
    member.address = address;
    member.retryMs = DIAL_RETRY_MS_MIN;
    member.timer?.cancel();
    this.#options.logger.info("connected", { node: nodeId, address });
    connection.send(FRAME.ping, this.#options.pingPayload());
    this.#options.onConnected(connection.remote);
    this.#dialControl(link);
  }

  /**
   * Dials the control connection. The node that opened the message connection does this, at the
   * same address.
   */
  #dialControl(link: MemberLink): void {
    const { remote: { nodeId }, dialedAddress, isSecure, isEstablished } = link.messages;
    if (dialedAddress === undefined || !isEstablished || link.hasDialedControl) return;
    link.hasDialedControl = true;
    this.#dial(dialedAddress, { nodeId, purpose: "control" }, {
      ...this.#connectionOptions(),
      onEstablished: (connection) => {
        if (link.messages.isEstablished) this.#attachControl(connection);
        else connection.close("");
      },
      onClosed: (connection, reason) => {
        link.hasDialedControl = false;
        this.#onClosed(connection, reason);
        if (reason === "" || !link.messages.isEstablished) return;
        this.#repeatedLines.log("info", "no control connection", { node: nodeId, reason });
      },
    }, /* isPlaintext */ !isSecure);
  }

  #attachControl(connection: PeerConnection): void {
    const { nodeId } = connection.remote;
    const link = this.#members.get(nodeId)?.link;
    // The link may have been replaced since the handshake checked it.
    if (link === undefined || this.#refusalReason(connection.remote, "control")) {
      return connection.close("");
    }
    this.#handlers.set(connection, {
      frame: (frame) => {
        const isHandled = link.receive(frame);
        if (!isHandled) this.#onFrame(link.messages, frame);
      },
      closed: () => {
        if (link.messages.isEstablished) this.#options.interrupted?.(nodeId);
      },
    });
    link.attach(connection);
  }

  /**
   * Whether to keep the existing connection. If both nodes dial at the same time, both keep the
   * connection that the higher id has opened. A peer that dials later, or after a restart, has lost
   * the existing one, even if this side still sees it as open.
   */
  #keepsExisting(existing: PeerConnection, connection: PeerConnection): boolean {
    if (!isSameRun(existing.remote, connection.remote)) return false;
    if (existing.ageMs > HANDSHAKE_TIMEOUT_MS) return false;
    const isLocalIdHigher = connection.remote.nodeId < this.#options.local().nodeId;
    return existing.dialed === isLocalIdHigher && connection.dialed !== isLocalIdHigher;
  }

  #onFrame(connection: PeerConnection, frame: Frame): void {
    const handler = this.#handlers.get(connection);
    if (handler !== undefined) return handler.frame(frame);
    const { nodeId } = connection.remote;
    if (frame.type !== FRAME.ping) this.#options.onMessage(nodeId, frame);
    else if (frame.payload.length > 0) this.#options.onPing(nodeId, frame.payload);
  }

  #onClosed(connection: PeerConnection, reason: string): void {
    this.#connections.delete(connection);
    const handler = this.#handlers.get(connection);
    if (handler !== undefined) {
      this.#handlers.delete(connection);
      return handler.closed(reason);
    }
    const { nodeId } = connection.remote;
    const member = this.#members.get(nodeId);
    if (member?.link?.messages === connection) {
      member.link.close("");
      member.link = undefined;
      this.#options.logger.info("disconnected", { node: nodeId, reason });
      this.#options.onDisconnected(nodeId);
      this.#scheduleDial(member, DIAL_RETRY_MS_MIN);
    } else if (!connection.dialed && reason !== "") {
      const report = () => this.#reportRefused(connection.remoteAddress, nodeId, reason);
      if (reason === WRONG_SECRET) this.#wrongSecrets.onRefused(connection.remote, report);
      else report();
    }
  }

  #reportRefused(from: string, node: number, reason: string): void {
    // The peer's port differs each time, so the key leaves it out.
    const key = `${from.replace(/:\d+$/, "")} ${node} ${reason}`;
    this.#warn("peer refused", { from, node, reason }, key);
  }

  /** Logs a warning. Reasons that are normal during a bootstrap or membership change are `info`. */
  #warn(message: string, fields: LogFields & { readonly reason: string }, key?: string): void {
    const isNormal = [IN_NO_CLUSTER, SPEAKS_TLS, NO_LINK].some((reason) =>
      fields.reason.endsWith(reason)
    );
    const level = isNormal ? "info" : "warn";
    this.#repeatedLines.log(level, message, fields, key);
  }

  #schedulePing(): void {
    this.#lastPingAtMs = this.#options.clock.monotonicMs();
    this.#pingTimer = this.#options.clock.after(PING_INTERVAL_MS, () => {
      this.#schedulePing();
      this.#pingAll();
    });
  }

  #pingAll(): void {
    const payload = this.#options.pingPayload();
    for (const { link } of this.#members.values()) {
      if (link === undefined) continue;
      link.ping(payload);
      this.#dialControl(link);
    }
  }
}
