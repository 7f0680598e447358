import { expect, test } from "bun:test";
import type { ChannelSpace } from "../../../../src/commands/pubsub/view.ts";
import { Channels, type ChannelsOptions } from "../../../../src/server/features/pubsub/channels.ts";
import { EMPTY_CONFIGURATION } from "../../../../src/raft/types.ts";
import type { MessageHandler } from "../../../../src/server/peer_link.ts";
import { ManualClock } from "./fake_nodes.ts";

function withPeer() {
  const handlers = new Map<string, MessageHandler>();
  const sent: (readonly string[])[] = [];
  const clock = new ManualClock();
  const channels = new Channels({
    peers: {
      on: (name, handler) => void handlers.set(name, handler),
      send: (_to, words) => sent.push(words) > 0,
      broadcast() {},
      watch() {},
    },
    clock,
    deliveries: {} as ChannelsOptions["deliveries"],
    flow: { report() {} } as Partial<ChannelsOptions["flow"]> as ChannelsOptions["flow"],
    onMissed() {},
    self: { nodeId: 1, incarnation: 1 },
    configuration: () => ({ ...EMPTY_CONFIGURATION, voters: [1, 2] }),
    majorityContactMs: () => clock.nowMs,
    position: () => 0,
    whenReached: () => Promise.resolve(),
    startPosition: 0,
    generationBytes: 1024,
    scheduleOutput() {},
    wake() {},
  });
  /** The names of the messages to the peer that an action causes. */
  const sends = (action: () => void) => {
    const before = sent.length;
    clock.advance(1);
    action();
    return sent.slice(before).map(([name]) => name);
  };
  return {
    hub: channels.of(0),
    sent,
    exchanged: channels.exchanged.bind(channels),
    receive: (from: number, ...words: string[]) => handlers.get(words[0])!(from, words),
    connect: () => sends(() => channels.connected({ nodeId: 2, incarnation: 1, knows: 9 })),
    /** A node that has met a peer no longer keeps all its messages. */
    meetOlderPeer: () => channels.connected({ nodeId: 3, incarnation: 1, knows: 13 }),
    disconnect: () => channels.disconnected(2),
    publish: () => sends(() => channels.of(0).publish("channel", "news", "1")),
    /** `skipped`: how long ago the peer last published a message that it did not forward. */
    confirm: (...skipped: string[]) =>
      handlers.get("known")!(2, [
        "known",
        sent.findLast(([name]) => name === "counts")![1],
        ...skipped,
      ]),
    /** This node's answer when the peer asks for a confirmation. */
    answer() {
      handlers.get("counts")!(2, ["counts", "7"]);
      return sent.at(-1);
    },
    subscribe(space: ChannelSpace, name: string) {
      const subscriber = {
        isClosed: false,
        receive() {},
        missed: () => subscriber.isClosed = true,
      };
      const subscription = channels.of(0).open(subscriber);
      subscription.add(space, name);
      void subscription.whenAnnounced();
      return subscriber;
    },
    clock,
  };
}

test("a new peer gets all messages until its subscriptions are known", () => {
  const { connect, publish, confirm } = withPeer();
  connect();
  expect(publish()).toEqual(["publish"]);
  confirm();
  expect(publish()).toEqual([]);
});

test("a member that connects for the first time is told of the messages before", () => {
  const { connect, publish, clock, sent, meetOlderPeer } = withPeer();
  meetOlderPeer();
  publish();
  clock.advance(9);
  connect();
  expect(sent.filter(([name]) => name === "missed")).toEqual([["missed", "0", "all", "", "10"]]);
});

test("missed messages are reported until the peer confirms that", () => {
  const { connect, disconnect, publish, confirm } = withPeer();
  connect();
  disconnect();
  publish();
  expect(connect()).toContain("missed");
  disconnect();
  expect(connect()).toContain("missed");
  confirm();
  disconnect();
  expect(connect()).not.toContain("missed");
});

test.each(["ended", "replaced"])("a stopped clock hides no loss: the connection is %s", (how) => {
  const { connect, disconnect, confirm, subscribe, receive, clock } = withPeer();
  const before = subscribe("channel", "news");
  connect();
  confirm();
  if (how === "ended") disconnect();
  connect();
  clock.advance(1);
  const after = subscribe("channel", "news");
  // Both nodes have dialed.
  connect();
  receive(2, "missed", "0", "channel", "news", "60000");
  expect([before.isClosed, after.isClosed]).toEqual([true, false]);
});

test("a node says when it last published a message that it did not forward", () => {
  const { connect, publish, confirm, answer, clock } = withPeer();
  connect();
  confirm();
  expect(answer()).toEqual(["known", "7"]);
  publish();
  clock.advance(40);
  expect(answer()).toEqual(["known", "7", "40"]);
});

for (const space of ["channel", "pattern", "shard"] as const) {
  test(`a subscriber is closed if a slow peer published before it knew: ${space}`, () => {
    const { connect, confirm, subscribe, clock } = withPeer();
    connect();
    const known = subscribe(space, "other");
    confirm("0");
    const early = subscribe(space, "early");
    clock.advance(800);
    // That was before the client had its confirmation.
    confirm("400");
    const late = subscribe(space, "late");
    clock.advance(800);
    confirm("200");
    expect([known, early, late].map(({ isClosed }) => isClosed)).toEqual([false, false, true]);
  });
}

test("a peer that expects a subscription forwards all messages until it arrives", () => {
  const { connect, confirm, publish, receive } = withPeer();
  connect();
  confirm();
  receive(2, "expect", "5");
  receive(2, "counts", "4");
  expect(publish()).toEqual(["publish"]);
  receive(2, "counts", "5");
  expect(publish()).toEqual([]);
  receive(2, "expect", "5");
  expect(publish()).toEqual([]);
});

test("an answer that overtakes a backlog confirms a subscriber, but no earlier messages", async () => {
  const { connect, confirm, subscribe, receive, exchanged, sent, clock } = withPeer();
  connect();
  confirm();
  const haveArrived = exchanged().then(() => true);
  const subscriber = subscribe("channel", "news");
  clock.advance(300);
  const requests = sent.filter(([name, id]) => name === "expect" && id !== "0");
  expect(requests).toHaveLength(1);
  receive(2, "expects", requests[0][1], "50");
  expect(await Promise.race([haveArrived, Bun.sleep(0)])).toBeUndefined();
  clock.advance(5000);
  confirm("50");
  expect([await haveArrived, subscriber.isClosed]).toEqual([true, false]);
});

test("an exchange waits behind a backlog while the peer answers pings, and no longer", async () => {
  for (const end of ["answer", "silence", "disconnection"]) {
    const { connect, disconnect, confirm, receive, exchanged, clock } = withPeer();
    connect();
    confirm();
    const haveArrived = exchanged().then(() => true);
    const haveAllArrived = exchanged({ outwaitsSilence: true }).then(() => true);
    for (let i = 0; i < 20; i++) {
      clock.advance(800);
      receive(2, "expects", "0");
    }
    expect(await Promise.race([haveArrived, Bun.sleep(0)])).toBeUndefined();
    if (end === "answer") confirm();
    else if (end === "silence") clock.advance(1200);
    else disconnect();
    expect(await haveArrived).toBe(true);
    expect(await Promise.race([haveAllArrived, Bun.sleep(0)])).toBe(end !== "silence" || undefined);
  }
});

test("a peer that was cut off before it knew of a subscriber is asked when it is back", () => {
  const { connect, disconnect, confirm, subscribe, clock } = withPeer();
  connect();
  confirm();
  const subscriber = subscribe("channel", "news");
  disconnect();
  clock.advance(5000);
  connect();
  confirm("4000");
  expect(subscriber.isClosed).toBe(true);
});

test("a name counts once, on however many nodes it has subscribers", () => {
  const { hub, receive, connect, disconnect } = withPeer();
  const expectNames = (count: number) =>
    expect([hub.nameCount("pattern"), hub.names("pattern").size]).toEqual([count, count]);
  const own = hub.open({ receive() {} });
  connect();
  receive(3, "reset");
  own.add("pattern", "a*");
  receive(2, "counts", "", "pattern", "a*", "2", "pattern", "b*", "1", "pattern 7", "c*", "1");
  receive(3, "counts", "", "pattern", "b*", "1", "pattern", "d*", "1");
  own.add("pattern", "b*");
  expectNames(3);
  expect(hub.publish("channel", "ab", "")).toBe(3);
  own.remove("pattern", "a*");
  expectNames(3);
  disconnect();
  expectNames(2);
  receive(3, "counts", "", "pattern", "b*", "0");
  expectNames(2);
  receive(3, "reset");
  expectNames(1);
  own.close();
  expectNames(0);
});
