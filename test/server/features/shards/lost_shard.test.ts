// The check that precedes the replacement or the removal of a lost shard, in simulated time.
import { expect, test } from "bun:test";
import { sleep } from "../../../../src/base/clock.ts";
import { PeerShardLinks } from "../../../../src/node/peers/shard_links.ts";
import { packReply } from "../../../../src/resp/reply_pack.ts";
import { toBuffer } from "../../../../src/base/bytes.ts";
import { decodeArguments, encodeArguments } from "../../../../src/server/entries/batch.ts";
import { ShardCalls } from "../../../../src/server/features/shards/calls.ts";
import { ANSWERING_MS_MAX } from "../../../../src/server/features/shards/lost_shard.ts";
import { ShardReplacement } from "../../../../src/server/features/shards/replacement.ts";
import { FRAME } from "../../../../src/transport/frame.ts";
import type { FrameHandler } from "../../../../src/transport/peers.ts";
import { ManualClock } from "../pubsub/fake_nodes.ts";

const STATE = { self: "a", nodes: {}, roster: { shards: [{ id: "b", addresses: ["b:1"] }] } };

interface OtherNode {
  /** Whether a connection to the node exists when its pause begins. */
  readonly isConnected: boolean;
  readonly pauseMs: number | "refuses connections";
}

/** Has shard a survey shard b as a lost one. Returns the outcome, and how long that took. */
async function survey({ isConnected, pauseMs }: OtherNode): Promise<[string, number]> {
  const clock = new ManualClock();
  let resumed: Promise<void> = Promise.resolve();
  const open = async (_address: string, _to: unknown, handler: FrameHandler) => {
    if (pauseMs === "refuses connections") throw new Error("connect ECONNREFUSED");
    await resumed;
    const send = (type: number, request: Uint8Array) => {
      if (type !== FRAME.request) return true;
      const payload = toBuffer(encodeArguments([decodeArguments(request)[0], packReply("{}")]));
      void resumed.then(() => handler.frame({ type: FRAME.response, payload } as never));
      return true;
    };
    return { remote: { clusterId: "b" }, send, close() {} };
  };
  const linkOptions = { peers: () => ({ open }), clock, payloadBytesMax: 1e6, onPayload() {} };
  const shards = { isSharded: true, state: STATE };
  const calls = new ShardCalls(new PeerShardLinks(linkOptions as never), shards as never, "a");
  const options = { calls, clock, ops: { shards }, run: () => "OK" };
  new ShardReplacement(options as never, undefined as never, undefined as never);
  if (isConnected) await calls.connect("b", "b:1");
  if (typeof pauseMs === "number") resumed = sleep(clock, pauseMs);
  const startMs = clock.nowMs;
  let outcome: string | undefined;
  void calls.call("a", ["survey", "b"]).then((reply) => {
    outcome = JSON.stringify(reply).includes("still answers") ? "answers" : "lost";
  });
  for (;; clock.advance(50)) {
    await new Promise((done) => setImmediate(done));
    if (outcome !== undefined) return [outcome, clock.nowMs - startMs];
  }
}

test.each([true, false])(
  "a shard that pauses is not lost, but a silent one is (connected: %p)",
  async (isConnected) => {
    for (const pauseMs of [0, 1200, 2900]) {
      expect((await survey({ isConnected, pauseMs }))[0], `${pauseMs} ms`).toBe("answers");
    }
    const [outcome, tookMs] = await survey({ isConnected, pauseMs: 60_000 });
    expect(outcome).toBe("lost");
    expect(tookMs).toBeLessThanOrEqual(ANSWERING_MS_MAX);
  },
);

test("a shard that refuses connections is lost immediately", async () => {
  expect(await survey({ isConnected: false, pauseMs: "refuses connections" })).toEqual(["lost", 0]);
});
