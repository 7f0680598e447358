import { Buffer } from "node:buffer";
import type { Prng } from "../../base/prng.ts";
import type { HostPort } from "../../transport/address.ts";
import { FRAME } from "../../transport/frame.ts";
import type { Net, PeerListener, PeerSocket } from "../../transport/net.ts";
import type { Scheduler } from "../scheduler.ts";
import type { Process } from "../process.ts";
import type { ThinLinks } from "./thin_links.ts";
import { BLOCKING_NAMES } from "../workload/free_databases.ts";

/** How a network treats what is sent; shares are probabilities. */
export interface NetRules {
  latencyMsMax: number;
  /** The machines are in three regions. This latency is added between two different regions. */
  regionMs: number;
  /** A frame may take much longer, and delay all frames after it. */
  spikeShare: number;
  spikeMsMax: number;
  loseShare: number;
  duplicateShare: number;
  reorderShare: number;
  /** A connection may break at a frame. */
  breakShare: number;
}

/** Self-contained frames, which may be lost, duplicated or reordered, unlike with TCP. */
const UNORDERED_FRAMES: ReadonlySet<number> = new Set([
  FRAME.raft,
  FRAME.forward,
  FRAME.readRequest,
  FRAME.readPoint,
  FRAME.digest,
  FRAME.ping,
]);
/** Raft's message types from this number (install_snapshot) on count as rare: more faults. */
const RARE_TYPE_MIN = 6;
const RARE_FAULT_FACTOR = 6;
/** Share of the duplicated frames that arrive several terms later. */
const LATE_SHARE = 0.1;
const LATE_MS_MAX = 3000;
/** An _echo_ is a frame of an ended process that arrives after the frames of the next process. */
const ECHO_SHARE = 0.5;
const ECHO_MS_MAX = 300;
/** Share of damaged snapshot chunks, which the hash must reveal. */
const DAMAGE_SHARE = 0.1;
const CONNECT_TIMEOUT_MS = 1000;
/** A frame begins with 4 bytes for the length of its rest. */
const FRAME_TYPE_AT = 4;
/**
 * Share of the reads that end within a frame or after its header. The rest of the frame follows
 * within UNREAD_MS_MAX.
 */
const SPLIT_SHARE = 0.05;
const EARLY_SPLIT_BYTES = 8;
const UNREAD_MS_MAX = 2;
const REGIONS = 3;
const NO_BYTES = Buffer.alloc(0);

/** Draws the rules of the network for one seed. */
export function drawNetRules(random: Prng, regionMs: number): NetRules {
  const isRough = random.next() < 0.5;
  return {
    regionMs,
    latencyMsMax: 0.5 + random.next() ** 2 * 20,
    spikeShare: isRough ? random.next() * 0.02 : 0,
    spikeMsMax: 300,
    loseShare: isRough ? random.next() * 0.05 : 0,
    duplicateShare: isRough ? random.next() * 0.05 : 0,
    reorderShare: isRough ? random.next() * 0.2 : 0,
    breakShare: random.next() < 0.3 ? random.next() * 0.002 : 0,
  };
}

/** The simulated counterpart of transport/net.ts: the wires between all machines. */
export class SimNetwork {
  readonly rules: NetRules;
  readonly scheduler: Scheduler;
  readonly random: Prng;
  readonly #listeners = new Map<string, Listener>();
  readonly #cuts = new Set<string>();
  readonly #delaysMs = new Map<string, number>();
  /** By direction: the first commands that the latest process has sent. */
  readonly #firstForwards = new Map<string, { readonly by: Process; readonly bytes: Uint8Array }>();
  /** Callbacks that deliver data or a close once a partition has healed. */
  #healCallbacks: (() => void)[] = [];
  frames = 0;
  /** While it is set, frames have no faults. Set it only when no late frame is in transit. */
  thinLinks: ThinLinks | undefined;

  constructor(scheduler: Scheduler, random: Prng, rules: NetRules) {
    this.scheduler = scheduler;
    this.random = random;
    this.rules = rules;
  }

  /** The network as one process sees it. */
  viewOf(process: Process): Net {
    return {
      connect: (to) => this.#connect(process, to),
      listen: (at, accept) => Promise.resolve(this.#listen(process, at, accept)),
    };
  }

  /** From now on, nothing that `from` sends reaches `to`. */
  cut(from: string, to: string): void {
    this.#cuts.add(`${from}>${to}`);
  }

  /** Cuts both directions between each of `some` machines and each of the `others`. */
  partition(some: readonly Host[], others: readonly Host[]): void {
    for (const a of some) {
      for (const b of others) {
        this.cut(a.name, b.name);
        this.cut(b.name, a.name);
      }
    }
  }

  /** Adds to the latency of one direction. */
  addLatency(from: string, to: string, addedMs: number): void {
    this.#delaysMs.set(`${from}>${to}`, addedMs);
  }

  isCut(from: string, to: string): boolean {
    return this.#cuts.size > 0 && this.#cuts.has(`${from}>${to}`);
  }

  get hasCuts(): boolean {
    return this.#cuts.size > 0;
  }

  heal(): void {
    this.#cuts.clear();
    this.#delaysMs.clear();
    const waiting = this.#healCallbacks;
    this.#healCallbacks = [];
    for (const callback of waiting) callback();
  }

  /** Whether a process listens on a machine. */
  isUp(host: string): boolean {
    for (const [address, { process }] of this.#listeners) {
      if (address.startsWith(`${host}:`)) return process.isAlive;
    }
    return false;
  }

  whenHealed(callback: () => void): void {
    this.#healCallbacks.push(callback);
  }

  /**
   * Remembers the first commands that a process forwards to a machine. At that moment it sometimes
   * returns those of the previous process, as an echo.
   */
  drawEcho(by: Process, to: string, bytes: Uint8Array): Uint8Array | undefined {
    const direction = `${by.host}>${to}`;
    const previous = this.#firstForwards.get(direction);
    if (previous?.by === by) return undefined;
    this.#firstForwards.set(direction, { by, bytes: bytes.slice() });
    if (previous === undefined || this.random.next() >= ECHO_SHARE) return undefined;
    // Do not replay a blocking command: it would wait forever for a client that is gone. With real
    // TCP this cannot happen.
    const sent = Buffer.from(previous.bytes);
    return BLOCKING_NAMES.some((word) => sent.includes(word)) ? undefined : previous.bytes;
  }

  latencyMs(from: string, to: string): number {
    const { latencyMsMax, regionMs, spikeShare, spikeMsMax } = this.rules;
    const spike = this.random.next() < spikeShare ? this.random.next() * spikeMsMax : 0;
    const slow = this.#delaysMs.size === 0 ? 0 : this.#delaysMs.get(`${from}>${to}`) ?? 0;
    const distance = regionMs > 0 && regionOf(from) !== regionOf(to) ? regionMs : 0;
    return 0.1 + this.random.next() * latencyMsMax + distance + spike + slow;
  }

  #listen(process: Process, at: HostPort, accept: (socket: PeerSocket) => void): PeerListener {
    const address = `${at.host}:${at.port}`;
    const listener = { process, accept };
    this.#listeners.set(address, listener);
    return {
      port: at.port,
      close: () => {
        if (this.#listeners.get(address) === listener) this.#listeners.delete(address);
      },
    };
  }

  #connect(process: Process, to: HostPort): PeerSocket {
    const dialer = new SimSocket(this, process, to.host);
    const from = process.host;
    const sendMs = process.sendMs;
    const fail = (reason: string) => process.enter(() => dialer.fail(reason));
    if (this.isCut(from, to.host) || this.isCut(to.host, from)) {
      this.scheduler.at(sendMs + CONNECT_TIMEOUT_MS, () => fail("ETIMEDOUT"));
      return dialer;
    }
    const arrivalMs = sendMs + this.latencyMs(from, to.host);
    dialer.arrivalMs = arrivalMs;
    this.scheduler.at(arrivalMs, () => {
      const listener = this.#listeners.get(`${to.host}:${to.port}`);
      if (listener === undefined || !listener.process.isAlive) {
        this.scheduler.after(this.latencyMs(to.host, from), () => fail("ECONNREFUSED"));
        return;
      }
      const acceptor = new SimSocket(this, listener.process, from);
      acceptor.other = dialer;
      dialer.other = acceptor;
      listener.process.enter(() => listener.accept(acceptor));
      dialer.onConnected();
    });
    return dialer;
  }
}

interface Host {
  readonly name: string;
}

interface Listener {
  readonly process: Process;
  readonly accept: (socket: PeerSocket) => void;
}

/** Machines are named n1, n2, … */
function regionOf(host: string): number {
  return Number(host.slice(1)) % REGIONS;
}

function isRare(frame: Uint8Array): boolean {
  return frame[FRAME_TYPE_AT] === FRAME.raft && frame[FRAME_TYPE_AT + 1] >= RARE_TYPE_MIN;
}

/** Returns a copy of a frame with one bit flipped in its later half. */
function damaged(frame: Uint8Array, random: Prng): Uint8Array {
  const bytes = frame.slice();
  const half = bytes.length >> 1;
  bytes[half + random.below(bytes.length - half)] ^= 1 << random.below(8);
  return bytes;
}

/** One end of a connection. */
export class SimSocket implements PeerSocket {
  readonly remoteAddress: string;
  readonly remotePort = 1;
  writableLength = 0;
  other: SimSocket | undefined;
  /** When the last sent frame arrives. Only unordered frames may overtake it. */
  arrivalMs = 0;
  /** When the last ordered frame arrives. No frame may overtake that one. */
  #orderedArrivalMs = 0;
  readonly #net: SimNetwork;
  readonly #process: Process;
  /** The first part of a frame. */
  #partialFrame: Uint8Array = NO_BYTES;
  /** Frames that were written before the connection was established. */
  #beforeConnect: Uint8Array[] = [];
  /** Frames that wait for a partition to heal. */
  #held: Uint8Array[] | undefined;
  /** Bytes that have arrived, but were not read yet. */
  #unread: Buffer = NO_BYTES;
  #isClosed = false;
  #onData: ((chunk: Buffer) => void) | undefined;
  #onError: ((error: Error) => void) | undefined;
  #onClose: (() => void) | undefined;

  constructor(net: SimNetwork, process: Process, remote: string) {
    this.#net = net;
    this.#process = process;
    this.remoteAddress = remote;
    process.sockets.add(this);
  }

  on(event: "data", listener: (chunk: Buffer) => void): unknown;
  on(event: "error", listener: (error: Error) => void): unknown;
  on(event: "close", listener: () => void): unknown;
  on(event: string, listener: unknown): void {
    if (event === "data") this.#onData = listener as (chunk: Buffer) => void;
    else if (event === "error") this.#onError = listener as (error: Error) => void;
    else if (event === "close") this.#onClose = listener as () => void;
  }

  /** The other end is connected: sends what was written before. */
  onConnected(): void {
    const early = this.#beforeConnect;
    this.#beforeConnect = [];
    for (const bytes of early) this.#send(bytes);
  }

  /**
   * Joins the two parts in which a large frame is written, because faults apply to whole frames.
   */
  write(bytes: Uint8Array): void {
    if (this.#isClosed || !this.#process.isAlive) return;
    this.writableLength += bytes.length;
    const frame = this.#partialFrame.length === 0
      ? bytes
      : Buffer.concat([this.#partialFrame, bytes]);
    const length = new DataView(frame.buffer, frame.byteOffset).getUint32(0);
    const isWhole = frame.length >= FRAME_TYPE_AT + length;
    this.#partialFrame = isWhole ? NO_BYTES : frame;
    if (!isWhole) return;
    if (this.other === undefined) this.#beforeConnect.push(frame);
    else this.#send(frame);
  }

  end(): void {
    this.destroy();
  }

  destroy(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#process.sockets.delete(this);
    this.#reportEnd();
  }

  fail(reason: string): void {
    this.#emitUnread();
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#process.sockets.delete(this);
    this.#onError?.(new Error(reason));
    this.#onClose?.();
  }

  /** Informs both ends that the connection has ended, though both processes live. */
  reset(): void {
    this.#breakLater();
  }

  /** The process is dead. With `isSilent`, its machine is too, and closes no connection. */
  onProcessDeath(isSilent: boolean): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    if (!isSilent) this.#reportEnd();
  }

  #reportEnd(): void {
    const { other } = this;
    if (other === undefined) return;
    const from = this.#process.host;
    const notify = () => {
      const arrivalMs = Math.max(this.arrivalMs, this.#process.sendMs + this.#latencyMs());
      this.#net.scheduler.at(arrivalMs, () => other.#process.enter(() => other.fail("closed")));
    };
    if (this.#net.isCut(from, this.remoteAddress)) this.#net.whenHealed(notify);
    else notify();
  }

  #latencyMs(): number {
    return this.#net.latencyMs(this.#process.host, this.remoteAddress);
  }

  /** Sends a whole frame, with the faults that the rules of the network draw for it. */
  #send(bytes: Uint8Array): void {
    const net = this.#net;
    const { random, rules } = net;
    net.frames++;
    if (this.#held !== undefined || net.isCut(this.#process.host, this.remoteAddress)) {
      return this.#hold(bytes);
    }
    if (net.thinLinks !== undefined) return this.#sendInPackets(bytes, net.thinLinks);
    if (random.next() < rules.breakShare) return this.#breakLater();
    const arrivalMs = this.#process.sendMs + this.#latencyMs();
    if (UNORDERED_FRAMES.has(bytes[FRAME_TYPE_AT])) {
      const faultFactor = isRare(bytes) ? RARE_FAULT_FACTOR : 1;
      if (random.next() < rules.loseShare * faultFactor) {
        this.writableLength -= bytes.length;
        return;
      }
      const earliestMs = Math.max(this.#orderedArrivalMs, arrivalMs);
      if (bytes[FRAME_TYPE_AT] === FRAME.forward) {
        const echo = net.drawEcho(this.#process, this.remoteAddress, bytes);
        if (echo !== undefined) {
          this.#deliver(echo, earliestMs + random.next() * ECHO_MS_MAX, /* isCounted */ false);
        }
      }
      if (random.next() < rules.duplicateShare * faultFactor) {
        const isLate = random.next() < LATE_SHARE * faultFactor;
        const lateMs = random.next() * (isLate ? LATE_MS_MAX : 50);
        this.#deliver(bytes.slice(), earliestMs + lateMs, /* isCounted */ false);
      }
      if (random.next() < rules.reorderShare) {
        return this.#deliver(bytes, earliestMs + random.next() * 20, /* isCounted */ true);
      }
    } else {
      this.#orderedArrivalMs = Math.max(this.arrivalMs, arrivalMs);
      const isChunk = bytes[FRAME_TYPE_AT] === FRAME.snapshotChunk;
      if (isChunk && random.next() < DAMAGE_SHARE) bytes = damaged(bytes, random);
    }
    this.arrivalMs = Math.max(this.arrivalMs, arrivalMs);
    this.#deliver(bytes, this.arrivalMs, /* isCounted */ true);
  }

  #sendInPackets(frame: Uint8Array, links: ThinLinks): void {
    const { host, sendMs } = this.#process;
    const latencyMs = this.#latencyMs();
    const direction = `${host}>${this.remoteAddress}`;
    for (const { bytes, sentMs } of links.packets(direction, this, frame, sendMs)) {
      this.#orderedArrivalMs = this.arrivalMs = Math.max(this.arrivalMs, sentMs + latencyMs);
      this.#deliver(bytes, this.arrivalMs, /* isCounted */ true);
    }
  }

  #breakLater(): void {
    this.#net.scheduler.after(0.1, () => {
      this.#process.enter(() => this.fail("ECONNRESET"));
      const { other } = this;
      if (other !== undefined) other.#process.enter(() => other.fail("ECONNRESET"));
    });
  }

  /** Holds bytes that are sent into a partition until it heals, as TCP retransmission would. */
  #hold(bytes: Uint8Array): void {
    if (this.#held !== undefined) {
      this.#held.push(bytes);
      return;
    }
    this.#held = [bytes];
    this.#net.whenHealed(() => {
      const held = this.#held ?? [];
      this.#held = undefined;
      for (const each of held) if (!this.#isClosed) this.#send(each);
    });
  }

  /** `isCounted`: the bytes are a part of `writableLength`, unlike a duplicate. */
  #deliver(bytes: Uint8Array, arrivalMs: number, isCounted: boolean): void {
    this.#net.scheduler.at(arrivalMs, () => {
      if (isCounted) this.writableLength -= bytes.length;
      const { other } = this;
      if (other === undefined) return;
      if (other.#isClosed) return this.#resetIfRestarted(other);
      // A new cut swallows what is in transit.
      if (this.#net.isCut(this.#process.host, this.remoteAddress)) {
        return UNORDERED_FRAMES.has(bytes[FRAME_TYPE_AT]) ? undefined : this.#breakLater();
      }
      other.#process.enter(() => other.#receive(bytes));
    });
  }

  /** A restarted machine does not know its former connections. */
  #resetIfRestarted(other: SimSocket): void {
    if (this.#isClosed || other.#process.isAlive || !this.#net.isUp(this.remoteAddress)) return;
    this.#breakLater();
  }

  /** A read may end anywhere, and return several frames together. */
  #receive(bytes: Uint8Array): void {
    if (this.#isClosed || this.#onData === undefined) return;
    this.#process.mix(bytes.length);
    const chunk = Buffer.concat([this.#unread, bytes]);
    this.#unread = NO_BYTES;
    const { random, scheduler } = this.#net;
    if (random.next() >= SPLIT_SHARE) return this.#emitData(chunk);
    const splitAtMax = random.next() < 0.5 ? EARLY_SPLIT_BYTES : Infinity;
    const splitAt = random.below(Math.min(chunk.length, splitAtMax));
    this.#emitData(chunk.subarray(0, splitAt));
    if (random.next() < 0.5) return this.#emitData(chunk.subarray(splitAt));
    this.#unread = chunk.subarray(splitAt);
    scheduler.after(random.next() * UNREAD_MS_MAX, () => {
      this.#process.enter(() => this.#emitUnread());
    });
  }

  #emitUnread(): void {
    const rest = this.#unread;
    this.#unread = NO_BYTES;
    this.#emitData(rest);
  }

  /** Overwrites the chunk afterwards, because a real socket reuses its read buffer. */
  #emitData(chunk: Buffer): void {
    if (this.#isClosed || chunk.length === 0) return;
    this.#onData?.(chunk);
    chunk.fill(0xff);
  }
}
