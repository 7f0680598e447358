// What a proxy and a node send each other on the RESP port: see ../../proxy/README.md.

import { Buffer } from "node:buffer";
import type { Bytes } from "../../base/bytes.ts";
import type { AttemptStart } from "../../server/sessions/attempt.ts";
import type { NodeStanding } from "../../server/sessions/standing.ts";
import type { StreamSocket } from "../../sockets/types.ts";

/** Begins a proxy's connection. To a node before 0.6.0, it is an unknown command. */
export const MAGIC = "@proxy\r\n";
/** A proxy may send this much beyond what its node has accepted. */
export const WINDOW_BYTES = 256 * 1024;

export const TO_NODE = {
  /** JSON: a Hello. It is the first frame of a client's connection. */
  hello: 1,
  /** `confirmed, sentMs`, and the client's next bytes. */
  data: 2,
  /** The client has ended its side. */
  end: 3,
  /** `confirmed`: the client has left, and no further attempt follows. */
  leave: 4,
  /** As `data`, and asks for a mark. */
  ping: 5,
  /** Asks for a report, with the members if the flags are 1. */
  probe: 6,
  /** The proxy stops: the connection should end between two commands. */
  finish: 7,
} as const;

export const TO_PROXY = {
  /** A Mark, and the next bytes for the client. */
  data: 1,
  /** A Mark, and as JSON the StateChange that holds from there. */
  state: 2,
  /** The client's connection must close. */
  close: 3,
  /** The log knows that the client has left. */
  left: 4,
  /** JSON: a Report. */
  report: 5,
  /** Instead of a report: the node is in a long command. */
  busy: 6,
} as const;

/** The flags of a mark. */
export const FLAG = {
  /** The node awaits a confirmation. */
  asks: 1,
  /** The log still needs one. */
  unsettled: 2,
  /** The node is serving: what is unanswered is blocked or incomplete. */
  waits: 4,
  /** A move would be noticed, so only a failure justifies one. */
  stays: 8,
  /** The connection cannot move. */
  pinned: 16,
  watches: 32,
  /** A command of the open transaction was refused. */
  broken: 64,
  /** Some requests get no reply. */
  silent: 128,
} as const;

/** A point at which a connection can move. All but `sinceMs` are offsets in its two streams. */
export interface Mark {
  readonly flags: number;
  /** This attempt's output up to here is complete … */
  readonly output: number;
  /** … and answers the input up to here. */
  readonly answered: number;
  /** The next attempt needs the input from here on: the start of an open transaction. */
  readonly kept: number;
  /** The proxy may send the input up to here. */
  readonly window: number;
  /** No unanswered command has run before this log time. */
  readonly sinceMs: number;
}

/** What a connection has to repeat at the next node. */
export interface StateChange {
  /** Of the session. */
  readonly id?: Bytes;
  /** Encoded requests for before the subscriptions, and for after them. */
  readonly before?: Bytes;
  readonly after?: Bytes;
  /** Whether `subscriptions` replaces all earlier ones. */
  readonly isComplete?: boolean;
  readonly subscriptions?: readonly (readonly [command: Bytes, name: Bytes, isOn: boolean])[];
  /** The words that continue the blocked request which ends at this offset. */
  readonly blocked?: { readonly end: number; readonly argv: readonly Bytes[] };
}

export interface Hello extends AttemptStart {
  readonly protocol: "resp" | "http";
  readonly clusterId: string;
  /** The input begins at this offset, with the requests of the state, and continues at `kept`. */
  readonly start: number;
  readonly kept: number;
  /** Those of the last mark. */
  readonly flags: number;
  readonly id: Bytes;
  readonly blocked?: StateChange["blocked"];
  /** Only for a client beyond loopback. */
  readonly client?: { readonly host: string; readonly port: number };
}

export interface Report extends NodeStanding {
  readonly members?: readonly {
    readonly id: number;
    readonly host: string;
    readonly port: number;
  }[];
}

/** `type u8, flags u8, length u32`, then five f64, of which a type may use fewer. */
const HEADER_BYTES = 46;
const NUMBERS_AT = 6;
/** The memory of a chunk besides its bytes. */
const CHUNK_BYTES = 256;
const NOTHING = Buffer.alloc(0);
const scratch = Buffer.allocUnsafeSlow(64 * 1024);
const view = new DataView(scratch.buffer, scratch.byteOffset, HEADER_BYTES);

/** Writes a frame whose `payload` may change afterwards. */
export function writeFrame(
  socket: StreamSocket,
  { type, flags = 0 }: { readonly type: number; readonly flags?: number },
  numbers: readonly number[],
  payload: Buffer = NOTHING,
): void {
  scratch[0] = type;
  scratch[1] = flags;
  view.setUint32(2, payload.length);
  for (let at = 0; at < 5; at++) {
    view.setFloat64(NUMBERS_AT + 8 * at, at < numbers.length ? numbers[at] : 0);
  }
  const end = HEADER_BYTES + payload.length;
  if (end > scratch.length) {
    return void socket.write(Buffer.concat([scratch.subarray(0, HEADER_BYTES), payload]));
  }
  scratch.set(payload, HEADER_BYTES);
  if (socket.writeCopy !== undefined) socket.writeCopy(scratch, 0, end);
  else socket.write(Buffer.from(scratch.subarray(0, end)));
}

export function jsonPayload(value: Hello | StateChange | Report): Buffer {
  return Buffer.from(JSON.stringify(value));
}

export function writeMark(socket: StreamSocket, type: number, mark: Mark, payload?: Buffer): void {
  const { flags, output, answered, kept, window, sinceMs } = mark;
  writeFrame(socket, { type, flags }, [output, answered, kept, window, sinceMs], payload);
}

/** Cuts a stream into frames. Its getters describe the frame that `next` has found. */
export class FrameInput {
  isTooLong = false;
  readonly #bytesMax: number;
  #buffer: Buffer = NOTHING;
  /** Where the current frame begins and ends. */
  #at = 0;
  #end = 0;
  /** Later chunks. They are joined once they complete a frame. */
  #chunks: Buffer[] = [];
  #chunksBytes = 0;

  constructor(payloadBytesMax: number) {
    this.#bytesMax = HEADER_BYTES + payloadBytesMax;
  }

  /** The memory of an incomplete frame. */
  get heldBytes(): number {
    return this.#buffer.length + this.#chunksBytes + this.#chunks.length * CHUNK_BYTES;
  }

  push(chunk: Buffer): void {
    if (this.#buffer.length === 0) this.#buffer = chunk;
    else {
      this.#chunks.push(chunk);
      this.#chunksBytes += chunk.length;
    }
  }

  /** Drops all input. */
  clear(): void {
    this.#buffer = NOTHING;
    this.#end = this.#chunksBytes = this.#chunks.length = 0;
  }

  /** Goes to the next frame. Returns false if that is incomplete or too long. */
  next(): boolean {
    if (!this.#has(HEADER_BYTES)) return false;
    const bytes = HEADER_BYTES + this.#buffer.readUInt32BE(this.#end + 2);
    this.isTooLong = bytes > this.#bytesMax;
    if (this.isTooLong || !this.#has(bytes)) return false;
    this.#at = this.#end;
    this.#end += bytes;
    return true;
  }

  get type(): number {
    return this.#buffer[this.#at];
  }

  get flags(): number {
    return this.#buffer[this.#at + 1];
  }

  get payload(): Buffer {
    return this.#buffer.subarray(this.#at + HEADER_BYTES, this.#end);
  }

  get mark(): Mark {
    return {
      flags: this.flags,
      output: this.number(0),
      answered: this.number(1),
      kept: this.number(2),
      window: this.number(3),
      sinceMs: this.number(4),
    };
  }

  number(at: number): number {
    return this.#buffer.readDoubleBE(this.#at + NUMBERS_AT + 8 * at);
  }

  #has(bytes: number): boolean {
    const left = this.#buffer.length - this.#end;
    if (left >= bytes) return true;
    const all = left + this.#chunksBytes;
    if (all > 0 && all < bytes) return false;
    this.#buffer = all === 0
      ? NOTHING
      : Buffer.concat([this.#buffer.subarray(this.#end)].concat(this.#chunks));
    this.#end = this.#chunksBytes = this.#chunks.length = 0;
    return all > 0;
  }
}
