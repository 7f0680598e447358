import type { Buffer } from "node:buffer";
import { maxOf, minOf } from "../../base/arrays.ts";
import { majorityValue } from "../../raft/quorum.ts";
import type { NodeId } from "../../raft/types.ts";
import type { Server } from "../../server/server.ts";
import { FRAME } from "../../transport/frame.ts";
import type { Peers } from "../../transport/peers.ts";
import { NUMBER_BYTES, numbers } from "./link.ts";

const ASK_MS = 1000;
/** The same while the round trip to some voter is not known. */
const ASK_FIRST_MS = 100;
/** The shortest of so many round trips counts: a busy node may delay some. */
const SAMPLES = 8;

/**
 * Measures the round trips between the voters, for their election timeouts. A question is the time
 * at which it is sent; the answer is the same time, negative.
 */
export class PeerDelays {
  readonly #samples = new Map<NodeId, number[]>();
  #askedMs = -Infinity;
  #isComplete = false;

  /** Call it often; `nowMs` on the monotonic clock. */
  tick(nowMs: number, peers: Peers, { driver, leadership }: Server): void {
    if (nowMs - this.#askedMs < (this.#isComplete ? ASK_MS : ASK_FIRST_MS)) return;
    this.#askedMs = nowMs;
    const { configuration: { voters }, id: self } = driver.raft.status();
    if (!voters.includes(self)) return;
    this.#isComplete = voters.every((id) => id === self || this.#samples.has(id));
    for (const { nodeId, knows } of peers.connected()) {
      // The first release does not know this frame.
      if (knows < 2 || !voters.includes(nodeId)) continue;
      peers.send(nodeId, FRAME.echo, numbers(nowMs));
    }
    const delays = voters.map((id) => id === self ? 0 : this.#to(id));
    // Votes come from the nearest majority, and heartbeats from the leader.
    const toMajority = -majorityValue(delays.map((delay) => -delay), delays.length);
    driver.raft.farthestMs = maxOf(delays);
    driver.raft.delayMs = Math.max(toMajority, this.#to(leadership.leader));
  }

  /** Answers a question, or notes an answer. */
  receive(from: NodeId, payload: Buffer, nowMs: number, peers: Peers): void {
    if (payload.length !== NUMBER_BYTES) return;
    const sentMs = payload.readDoubleBE(0);
    if (sentMs > 0) {
      peers.send(from, FRAME.echo, numbers(-sentMs));
      return;
    }
    const delayMs = nowMs + sentMs;
    if (!(delayMs >= 0)) return;
    const samples = this.#samples.get(from) ?? [];
    this.#samples.set(from, [...samples, delayMs].slice(-SAMPLES));
  }

  disconnected(peer: NodeId): void {
    this.#samples.delete(peer);
    this.#isComplete = false;
  }

  /** The round trip to a voter; 0 if it is not known. */
  #to(id: NodeId): number {
    const samples = this.#samples.get(id);
    return samples === undefined ? 0 : minOf(samples);
  }
}
