import { expect, test } from "bun:test";
import { FakeNodes, GENERATION_BYTES } from "./fake_nodes.ts";

async function connectedNodes(): Promise<FakeNodes> {
  const nodes = new FakeNodes();
  await nodes.connectAll();
  return nodes;
}

test("a restarted node recognizes the retry of a message from before its start", async () => {
  const nodes = await connectedNodes();
  await nodes.subscribe(1, "proxy");
  nodes.publish(1, "first", /* request */ 10);
  await nodes.pass();
  nodes.restart(3);
  await nodes.connectAll();
  const subscriber = await nodes.subscribe(3, "proxy");
  nodes.publish(3, "first", /* request */ 10);
  nodes.publish(3, "second", /* request */ 20);
  await nodes.pass();
  expect(subscriber).toMatchObject({ payloads: ["second"], isClosed: false });
});

test("a reconnected node delivers the messages that it has missed", async () => {
  const nodes = await connectedNodes();
  const subscriber = await nodes.subscribe(3, "proxy");
  nodes.disconnect(3);
  nodes.publish(1, "first", /* request */ 10);
  nodes.publish(1, "second", /* request */ 20);
  await nodes.pass();
  await nodes.connectAll();
  expect(subscriber).toMatchObject({ payloads: ["first", "second"], isClosed: false });
});

test("a node that is cut off holds a message for which it knows no receiver", async () => {
  const nodes = await connectedNodes();
  await nodes.subscribe(1, "proxy", "other");
  expect(nodes.publish(3, "unheard").isAnswered).toBe(true);
  await nodes.pass();
  nodes.setCutOff(3, true);
  const subscriber = await nodes.subscribe(1, "proxy");
  const publisher = nodes.publish(3, "heard");
  await nodes.pass();
  expect(publisher.isAnswered).toBe(false);
  nodes.setCutOff(3, false);
  await nodes.pass();
  expect(publisher.isAnswered).toBe(true);
  expect(subscriber).toMatchObject({ payloads: ["heard"], isClosed: false });
});

test("a node that has missed a lease closes its subscribers on every node", async () => {
  const nodes = await connectedNodes();
  nodes.publish(3, "unheard");
  await nodes.pass();
  nodes.setCutOff(3, true);
  const subscriber = await nodes.subscribe(1, "proxy");
  nodes.publish(3, "lost");
  subscriber.leave();
  const moved = await nodes.subscribe(2, "proxy");
  await nodes.pass();
  nodes.setCutOff(3, false);
  await nodes.pass();
  expect(moved.isClosed).toBe(true);
});

test("a starting node keeps its messages until it has met all members", async () => {
  const nodes = await connectedNodes();
  const subscriber = await nodes.subscribe(1, "direct");
  nodes.restart(3);
  await nodes.pass();
  await nodes.connectAll(/* except */ 1);
  nodes.publish(3, "early");
  await nodes.pass();
  await nodes.connectAll();
  expect(subscriber).toMatchObject({ payloads: ["early"], isClosed: false });
});

test("a starting node that discards its messages has their subscribers closed", async () => {
  const nodes = await connectedNodes();
  const subscriber = await nodes.subscribe(1, "direct");
  nodes.restart(3);
  await nodes.pass();
  nodes.publish(3, "x".repeat(GENERATION_BYTES));
  await nodes.connectAll();
  expect(subscriber).toMatchObject({ payloads: [], isClosed: true });
});

test("a starting node closes the subscribers that have missed kept messages", async () => {
  const nodes = await connectedNodes();
  const proxied = await nodes.subscribe(1, "proxy");
  nodes.restart(3);
  const early = await nodes.subscribe(3, "direct");
  nodes.publish(1, "first");
  await nodes.pass();
  await nodes.connectAll();
  expect(early).toMatchObject({ payloads: [], isClosed: true });
  expect(proxied).toMatchObject({ payloads: ["first"], isClosed: false });
});

test("after the end of a lease, no message overtakes one that waits for receipts", async () => {
  const nodes = await connectedNodes();
  (await nodes.subscribe(1, "proxy")).leave();
  const subscriber = await nodes.subscribe(1, "direct");
  await nodes.pass(118_000);
  nodes.setCutOff(1, true);
  expect(nodes.publish(1, "first").isAnswered).toBe(false);
  await nodes.pass(2000);
  expect(nodes.publish(1, "second").isAnswered).toBe(true);
  nodes.setCutOff(1, false);
  await nodes.pass();
  expect(subscriber).toMatchObject({ payloads: ["first", "second"], isClosed: false });
});

test("the memory of recent messages and publishers stops growing", async () => {
  const nodes = await connectedNodes();
  await nodes.subscribe(1, "proxy", "other");
  let sessions = 0;
  const peakBytes = async (publishers: number) => {
    let peak = 0;
    for (let left = publishers; left > 0; left--) {
      nodes.publish(3, "message", /* request */ 10, `session ${sessions++}`);
      if (left % 8 === 0) await nodes.pass(0);
      peak = Math.max(peak, nodes.at(3).kept.bytes);
    }
    return peak;
  };
  const firstPeak = await peakBytes(20_000);
  expect(firstPeak).toBeGreaterThan(100 * 16_000);
  expect(await peakBytes(20_000)).toBeLessThanOrEqual(firstPeak + 2 * GENERATION_BYTES);
});

test("a subscriber can move as soon as it is confirmed, though its node was behind", async () => {
  const nodes = await connectedNodes();
  Object.assign(nodes.positions, { 1: 5, 2: 6, 3: 6 });
  const subscription = nodes.at(1).of(0).open({ receive() {}, onCursor() {} });
  subscription.add("channel", "news");
  const cursor = subscription.whenAnnounced()!.then(() => {
    subscription.confirmed();
    return subscription.delivered;
  });
  await nodes.pass();
  nodes.positions[1] = 6;
  await nodes.pass();
  nodes.disconnect(1);
  const next = nodes.at(2).of(0).relay;
  const prepared = next.prepareReplay(await cursor);
  await nodes.pass();
  await prepared;
  expect(next.replay(subscription, await cursor)).toEqual([]);
});

test.each([
  ["after its last messages were fetched", true],
  ["before its last messages were fetched", false],
])("a node restarts %s, and its first connections are replaced", async (_, areFetched) => {
  const nodes = await connectedNodes();
  const subscriber = await nodes.subscribe(1, "proxy");
  nodes.publish(3, "first", /* request */ 10);
  await nodes.pass();
  nodes.restart(3);
  if (areFetched) await nodes.pass();
  nodes.setCutOff(2, true);
  // Both sides have dialed, as they do when a handshake is slow.
  const first = nodes.connectAll();
  nodes.disconnect(3);
  await Promise.all([first, nodes.connectAll()]);
  expect(subscriber).toMatchObject({ payloads: ["first"], isClosed: !areFetched });
});
