import { expect, test } from "bun:test";
import { Channels, type ChannelsOptions } from "../../../src/server/clients/channels.ts";
import type { MessageHandler } from "../../../src/server/peer_link.ts";
import { FakeClock } from "../fakes.ts";

function withPeer() {
  const handlers = new Map<string, MessageHandler>();
  const sent: (readonly string[])[] = [];
  const clock = new FakeClock();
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
  });
  /** The names of the messages to the peer that an action causes. */
  const sends = (action: () => void) => {
    const before = sent.length;
    clock.nowMs++;
    action();
    return sent.slice(before).map(([name]) => name);
  };
  return {
    connect: () => sends(() => channels.connected({ nodeId: 2, incarnation: 1, knows: 9 })),
    disconnect: () => channels.disconnected(2),
    publish: () => sends(() => channels.of(0).publish("channel", "news", "1")),
    confirm: () =>
      handlers.get("known")!(2, ["known", sent.findLast(([name]) => name === "counts")![1]]),
  };
}

test("a new peer gets all messages until its subscriptions are known", () => {
  const { connect, publish, confirm } = withPeer();
  connect();
  expect(publish()).toEqual(["publish"]);
  confirm();
  expect(publish()).toEqual([]);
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
