import { Buffer } from "node:buffer";
import type { Clock, Timer } from "../base/clock.ts";
import type { Entropy } from "../base/entropy.ts";
import { sendImmediately } from "../sockets/immediate.ts";
import { PREVIOUS_RELEASE, STATE_VERSION_PREVIOUS, UPGRADE_PATHS } from "../state_versions.ts";
import { originOf } from "./address.ts";
import {
  encodeFrame,
  FRAME,
  type Frame,
  FrameError,
  frameInParts,
  FrameReader,
  HEADER_BYTES,
  writeFrame,
} from "./frame.ts";
import {
  type Challenge,
  dialerProof,
  encodeIntroduction,
  encodeWelcome,
  HandshakeError,
  isUnmarked,
  makeNonce,
  parseChallenge,
  parseHello,
  parseProof,
  parseRefusal,
  PEER_PROTOCOL,
  type PeerIdentity,
  provenIdentity,
  type Purpose,
  sameProof,
  type Transcript,
} from "./handshake.ts";
import { encodeJson } from "./json.ts";
import { type PeerSocket, TLS_FIRST_BYTE } from "./net.ts";

export interface ConnectionOptions {
  readonly clock: Clock;
  readonly entropy: Entropy;
  readonly local: () => PeerIdentity;
  /** The secrets of which a peer that dials must prove one. */
  readonly acceptedSecrets: (remote: PeerIdentity, purpose: Purpose) => readonly string[];
  readonly payloadBytesMax: number;
  /** Whether peers without TLS are refused. */
  readonly isTlsRequired: boolean;
  /** Why a peer that has proven the secret is refused; undefined if it is accepted. */
  readonly refuse: (remote: PeerIdentity, purpose: Purpose) => string | undefined;
  /** Called when a peer is refused because its release is too old. Its identity is not proven. */
  readonly tooOld?: (connection: PeerConnection) => void;
  readonly onEstablished: (connection: PeerConnection) => void;
  readonly onFrame: (connection: PeerConnection, frame: Frame) => void;
  /** `reason` is "" if the connection ended normally. */
  readonly onClosed: (connection: PeerConnection, reason: string) => void;
}

/** The maximum payload during the handshake, which bounds the memory of an unauthenticated peer. */
const HANDSHAKE_BYTES_MAX = 4096;
export const HANDSHAKE_TIMEOUT_MS = 5000;
/** A larger payload is written by itself instead of being copied after its header. */
const COPIED_BYTES_MAX = 32 * 1024;
/** A reusable buffer for frames that the socket copies. Allocating costs more than filling it. */
const frameMemory = Buffer.allocUnsafeSlow(2 * COPIED_BYTES_MAX);
/** A peer is disconnected when more than this many bytes wait to be sent to it. */
const OUTBOX_BYTES_MAX = 256 * 1024 * 1024;

/** A peer that speaks TLS has connected to a node that does not. It may try again without TLS. */
export const SPEAKS_TLS = "it speaks TLS, and this node does not (--tls-peers)";
const NEEDS_TLS = "this node speaks only TLS with others (--tls-peers required)";
/** Both sides log this reason, so it must read correctly on either. */
const TOO_OLD = `one of the two nodes runs a release before ${PREVIOUS_RELEASE}. ${UPGRADE_PATHS}`;
const TOO_SLOW = "the handshake took too long";

/** The peer has proven none of the secrets that the other side accepts. */
export const WRONG_SECRET = "it does not know the cluster's secret";
/** The peer has the cluster's ID and secret, but was removed. Nodes compare this text. */
export const NOT_A_MEMBER = "it is no member of this cluster";
/** The same refusal, as the refused node reports it. */
export const REMOVED =
  "This node was removed from the cluster. To rejoin, start it with an empty data directory.";

const UNKNOWN_PEER: PeerIdentity = Object.freeze({
  clusterId: "",
  nodeId: 0,
  incarnation: 0,
  runs: [],
  term: 0,
  lastIndex: 0,
  address: "",
  knows: 1,
});

/**
 * The handshake frame that a connection waits for, or a later state. In `welcomed`, the acceptor
 * has sent its welcome and waits for the dialer's first frame.
 */
type State = "hello" | "challenge" | "proof" | "welcome" | "welcomed" | "established" | "closed";

/**
 * One TCP connection between two nodes. The dialer identifies itself, and proves that it knows the
 * cluster's secret. The acceptor answers with a proof of its own, and then frames flow. The
 * dialer's first frame shows the acceptor that the dialer accepts it too.
 */
export class PeerConnection {
  readonly dialed: boolean;
  dialedAddress: string | undefined;
  purpose: Purpose = "messages";
  remote: PeerIdentity = UNKNOWN_PEER;
  readonly remoteAddress: string;
  /** Pings sent since the peer was last heard. The owner of the connection counts them. */
  pingsUnheard = 0;
  /** The bytes of all frames sent so far. */
  sentBytes = 0;
  receivedBytes = 0;
  /** Called after each read from the socket, once `receivedBytes` is updated. */
  onRead: (() => void) | undefined;
  readonly #socket: PeerSocket;
  readonly #options: ConnectionOptions;
  readonly #reader = new FrameReader(HANDSHAKE_BYTES_MAX);
  readonly #handshakeTimer: Timer;
  readonly #createdMs: number;
  #hasReceivedData = false;
  #state: State;
  /** The payload of the hello, which the proofs cover. */
  #hello: Buffer | undefined;
  /** The node that the dialer wants to reach; 0: any node. */
  #toNodeId = 0;
  #challenge: Challenge | undefined;
  /** The secret that the dialer proves. */
  #secret = "";

  private constructor(socket: PeerSocket, dialed: boolean, options: ConnectionOptions) {
    this.dialed = dialed;
    this.#socket = socket;
    this.#options = options;
    this.#createdMs = options.clock.monotonicMs();
    this.#state = dialed ? "challenge" : "hello";
    this.remoteAddress = originOf(socket);
    const onTimeout = () => this.close(TOO_SLOW);
    this.#handshakeTimer = options.clock.after(HANDSHAKE_TIMEOUT_MS, onTimeout);
    socket.on("data", (chunk: Buffer) => this.#receive(chunk));
    socket.on("error", (error: Error) => this.close(error.message));
    socket.on("close", () => this.close(""));
  }

  /** Accepts a connection that a peer has opened. */
  static accept(socket: PeerSocket, options: ConnectionOptions): PeerConnection {
    return new PeerConnection(socket, /* dialed */ false, options);
  }

  /** Introduces this node on a connection that it has opened. `to.nodeId` 0: to any node. */
  static dial(
    socket: PeerSocket,
    to: { readonly nodeId: number; readonly purpose: Purpose; readonly address?: string },
    options: ConnectionOptions & { readonly secret: string },
  ): PeerConnection {
    const connection = new PeerConnection(socket, /* dialed */ true, options);
    connection.#secret = options.secret;
    connection.purpose = to.purpose;
    connection.dialedAddress = to.address;
    connection.#hello = encodeIntroduction({
      protocol: PEER_PROTOCOL,
      purpose: to.purpose,
      toNodeId: to.nodeId,
      nonce: makeNonce(options.entropy),
      ...options.local(),
    });
    connection.#write(FRAME.hello, connection.#hello);
    return connection;
  }

  get isEstablished(): boolean {
    return this.#state === "established";
  }

  /** Whether the connection speaks TLS. */
  get isSecure(): boolean {
    return this.#socket.channel !== undefined;
  }

  /** Whether a connection that ended for `reason` may have failed because of TLS. */
  mayHaveFailedByTls(reason: string): boolean {
    return this.#socket.channel?.isReached === true && !this.#hasReceivedData &&
      reason !== TOO_SLOW;
  }

  get unsentBytes(): number {
    return this.#socket.writableLength;
  }

  get ageMs(): number {
    return this.#options.clock.monotonicMs() - this.#createdMs;
  }

  /**
   * Sends a frame. Returns false if the connection is not (or no longer) established. The payload
   * must not be changed afterwards.
   */
  send(type: number, payload: Uint8Array): boolean {
    if (this.#state !== "established") return false;
    if (this.#socket.writableLength > OUTBOX_BYTES_MAX) {
      this.close("it does not read what is sent");
      return false;
    }
    this.#write(type, payload);
    return true;
  }

  close(reason: string): void {
    if (this.#state === "closed") return;
    this.#state = "closed";
    this.#handshakeTimer.cancel();
    this.#socket.destroy();
    this.#options.onClosed(this, reason);
  }

  #write(type: number, payload: Uint8Array): void {
    const socket = this.#socket;
    this.sentBytes += HEADER_BYTES + payload.length;
    if (payload.length > COPIED_BYTES_MAX) {
      for (const part of frameInParts(type, payload)) socket.write(part);
    } else if (socket.writeCopy === undefined) socket.write(encodeFrame(type, payload));
    else socket.writeCopy(frameMemory, 0, writeFrame(frameMemory, type, payload));
  }

  #receive(chunk: Buffer): void {
    this.pingsUnheard = 0;
    this.#hasReceivedData = true;
    this.receivedBytes += chunk.length;
    this.onRead?.();
    if (this.#state === "hello" && chunk[0] === TLS_FIRST_BYTE) return this.close(SPEAKS_TLS);
    try {
      this.#reader.push(chunk);
      for (let frame = this.#reader.next(); frame !== undefined; frame = this.#reader.next()) {
        if (this.#state === "welcomed") this.#establish();
        if (this.#state === "established") this.#options.onFrame(this, frame);
        else this.#handshake(frame);
        if (this.#state === "closed") return;
      }
    } catch (error) {
      if (error instanceof FrameError) return this.close(error.message);
      if (error instanceof HandshakeError) return this.#refuse(error.message);
      throw error;
    }
  }

  #handshake({ type, payload }: Frame): void {
    if (type === FRAME.refusal && this.dialed) {
      return this.close(explainRefusal(parseRefusal(payload).reason));
    }
    if (this.#state === "hello" && type === FRAME.hello) return this.#onHello(payload);
    if (this.#state === "challenge" && type === FRAME.challenge) {
      return this.#onChallenge(payload);
    }
    if (this.#state === "proof" && type === FRAME.proof) return this.#onProof(payload);
    if (this.#state === "welcome" && type === FRAME.welcome) return this.#onWelcome(payload);
    throw new HandshakeError("it violates the handshake protocol");
  }

  #onHello(payload: Buffer): void {
    const hello = parseHello(payload);
    if (hello.protocol !== PEER_PROTOCOL) {
      throw new HandshakeError(
        `peer protocol ${hello.protocol}, this node speaks ${PEER_PROTOCOL}`,
      );
    }
    if (this.#options.isTlsRequired && !this.isSecure) throw new HandshakeError(NEEDS_TLS);
    const { protocol: _protocol, purpose, toNodeId, nonce: _nonce, ...remote } = hello;
    // The socket may reuse the memory of the payload.
    this.#hello = Buffer.from(payload);
    this.#toNodeId = toNodeId;
    this.purpose = purpose;
    this.#identify(remote);
    this.#challenge = { nonce: makeNonce(this.#options.entropy) };
    this.#state = "proof";
    this.#write(FRAME.challenge, encodeJson(this.#challenge));
  }

  #onChallenge(payload: Buffer): void {
    this.#challenge = parseChallenge(payload);
    if (isUnmarked(this.#challenge)) throw new HandshakeError(TOO_OLD);
    const proof = dialerProof(this.#secret, this.#transcript);
    this.#state = "welcome";
    this.#write(FRAME.proof, encodeJson({ proof }));
  }

  #onProof(payload: Buffer): void {
    const toNodeId = this.#toNodeId;
    const givenProof = parseProof(payload).proof;
    const secret = this.#options.acceptedSecrets(this.remote, this.purpose).find((each) =>
      sameProof(givenProof, dialerProof(each, this.#transcript))
    );
    if (secret === undefined) throw new HandshakeError(WRONG_SECRET);
    const local = this.#options.local();
    const reason = this.#options.refuse(this.remote, this.purpose);
    if (reason !== undefined) throw new HandshakeError(reason);
    if (toNodeId !== 0 && toNodeId !== local.nodeId) {
      throw new HandshakeError(`it looks for node ${toNodeId}, this is ${local.nodeId}`);
    }
    this.#write(FRAME.welcome, encodeWelcome(secret, this.#transcript, local));
    this.#reader.payloadBytesMax = this.#options.payloadBytesMax;
    this.#state = "welcomed";
  }

  #onWelcome(payload: Buffer): void {
    const remote = provenIdentity(this.#secret, this.#transcript, payload);
    if (remote === undefined) throw new HandshakeError(WRONG_SECRET);
    this.#identify(remote);
    const reason = this.#options.refuse(remote, this.purpose);
    if (reason !== undefined) throw new HandshakeError(reason);
    this.#reader.payloadBytesMax = this.#options.payloadBytesMax;
    // The acceptor waits for a first frame. On connections for other purposes, the dialer sends one
    // immediately anyway.
    if (this.purpose === "messages") this.#write(FRAME.ping, new Uint8Array(0));
    this.#establish();
  }

  /** Adopts the peer's identity. Throws HandshakeError if its release is too old. */
  #identify(remote: PeerIdentity): void {
    this.remote = remote;
    if (remote.knows >= STATE_VERSION_PREVIOUS) return;
    this.#options.tooOld?.(this);
    throw new HandshakeError(TOO_OLD);
  }

  get #transcript(): Transcript {
    const fingerprint = this.#socket.channel?.fingerprint();
    return { hello: this.#hello!, challenge: this.#challenge!, fingerprint };
  }

  #establish(): void {
    this.#handshakeTimer.cancel();
    this.#state = "established";
    if (this.purpose === "control") sendImmediately(this.#socket);
    this.#options.onEstablished(this);
  }

  #refuse(reason: string): void {
    if (!this.dialed) this.#write(FRAME.refusal, encodeJson({ reason }));
    this.#socket.end();
    this.close(reason);
  }
}

/** Formats a peer's refusal for the refused node's log, with the remedy if one is known. */
function explainRefusal(reason: string): string {
  if (reason === NOT_A_MEMBER) return REMOVED;
  if (reason === WRONG_SECRET) {
    return `the peer refused this node: ${reason} (set the same --cluster-secret on all nodes. ` +
      "Local nodes without one need the same --password)";
  }
  return `the peer refused this node: ${reason}`;
}
