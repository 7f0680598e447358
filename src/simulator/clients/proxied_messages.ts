import type { Buffer } from "node:buffer";
import type { Prng } from "../../base/prng.ts";
import { encodeRequest } from "../../resp/encoder.ts";
import { ReplyDecoder } from "../../resp/reply_decoder.ts";
import type { SimStream } from "../nodes/stream.ts";
import type { ProxyWorld } from "./proxied.ts";

const CHANNEL = "proxied";
const THINK_MS_MAX = 300;
const PIPELINE_MAX = 3;
const INVARIANT = "behind a proxy, each message arrives once";

/**
 * A publisher and a subscriber behind a proxy (protocol.md, N1 to N6). The subscriber gets the
 * numbers 1, 2, 3, … without a gap or a duplicate. It may be closed only if `mayClose` says so.
 */
export class ProxiedMessages {
  mayClose: () => boolean = () => false;
  readonly #world: ProxyWorld;
  readonly #random: Prng;
  readonly #open: () => SimStream;
  #publisher: SimStream | undefined;
  #sent = 0;
  #answered = 0;
  /** The last number that the subscriber has; undefined before its first message. */
  #received: number | undefined;
  /** The last number that was sent before the subscription was confirmed. */
  #subscribedAt = Infinity;
  #isStopped = false;

  /** `open` connects a client to the proxy. */
  constructor(world: ProxyWorld, random: Prng, open: () => SimStream) {
    this.#world = world;
    this.#random = random;
    this.#open = open;
    this.#subscribe();
  }

  /** The last number that has arrived. */
  get progress(): number {
    return this.#received ?? 0;
  }

  stop(): void {
    this.#isStopped = true;
  }

  #subscribe(): void {
    const socket = this.#open();
    const decoder = new ReplyDecoder();
    this.#received = undefined;
    this.#subscribedAt = Infinity;
    socket.on("data", (chunk: Buffer) => {
      for (const reply of decoder.decode(chunk.toString("latin1"))) {
        const [kind, , payload] = reply as string[];
        if (kind === "message") this.#onMessage(Number(payload));
        else this.#onSubscribed();
      }
    });
    socket.on("close", () => {
      if (this.#isStopped) return;
      if (this.mayClose()) this.#subscribe();
      else this.#world.oracle.violate(INVARIANT, `closed after ${this.#received}`);
    });
    socket.write(encodeRequest(["SUBSCRIBE", CHANNEL]));
  }

  #onSubscribed(): void {
    this.#subscribedAt = this.#sent;
    if (this.#publisher !== undefined) return;
    const socket = this.#publisher = this.#open();
    const decoder = new ReplyDecoder();
    socket.on("data", (chunk: Buffer) => {
      for (const reply of decoder.decode(chunk.toString("latin1"))) {
        if (typeof reply !== "number") this.#world.oracle.violate(INVARIANT, JSON.stringify(reply));
        if (++this.#answered < this.#sent) continue;
        this.#world.scheduler.after(this.#random.next() * THINK_MS_MAX, () => this.#publish());
      }
    });
    this.#publish();
  }

  #publish(): void {
    if (this.#isStopped) return;
    let requests = "";
    for (let left = this.#random.below(PIPELINE_MAX); left >= 0; left--) {
      requests += encodeRequest(["PUBLISH", CHANNEL, `${++this.#sent}`]);
    }
    this.#publisher!.write(requests);
  }

  #onMessage(number: number): void {
    const last = this.#received;
    // The first messages may be from before the subscription.
    const isNext = last === undefined || last < this.#subscribedAt
      ? number > (last ?? 0) && number <= this.#subscribedAt + 1
      : number === last + 1;
    if (!isNext) this.#world.oracle.violate(INVARIANT, `${number} after ${last}`);
    this.#received = number;
  }
}
