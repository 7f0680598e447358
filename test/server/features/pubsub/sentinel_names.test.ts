import { expect, test } from "bun:test";
import type { Channels } from "../../../../src/server/features/pubsub/channels.ts";
import { SentinelNames } from "../../../../src/server/features/pubsub/sentinel_names.ts";
import { FakeCluster } from "../../../commands/fake_views.ts";

test("subscribers learn of a leader after the clients that wait for its address", () => {
  const messages: string[] = [];
  const hub = {
    publishHere(_space: string, _channel: string, text: string, isFor: (by: object) => boolean) {
      if (isFor({})) messages.push(text);
    },
  };
  const cluster = new FakeCluster();
  const names = new SentinelNames("", { hubs: [hub] } as unknown as Channels, cluster);
  const follow = (leader: number, nowMs: number) => {
    const members = [1, 2].map((id) => ({
      ...cluster.current.members[0],
      id,
      isLeader: id === leader,
      clientPort: 7000 + id,
    }));
    cluster.current = { ...cluster.current, leader, members };
    return names.follow(leader, nowMs);
  };
  expect([follow(1, 0), follow(0, 500), follow(2, 1000), follow(2, 1200)])
    .toEqual([true, true, false, false]);
  expect(messages).toEqual([]);
  expect(follow(2, 1250)).toBe(true);
  expect(messages).toEqual(["mymaster 127.0.0.1 7001 127.0.0.1 7002"]);
});
