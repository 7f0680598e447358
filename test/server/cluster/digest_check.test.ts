import { expect, test } from "bun:test";
import type { RaftCore } from "../../../src/raft/types.ts";
import { DigestHistory } from "../../../src/server/cluster/digest_check.ts";
import { DivergenceError } from "../../../src/storage/errors.ts";
import { configurationOf } from "../../raft/cluster.ts";

/** Node 1 of three, which has heard of another digest from node 2. */
function disputed(durableIndex = 5) {
  const raft = {
    durableIndex,
    status: () => ({ id: 1, configuration: configurationOf([1, 2, 3]) }),
  };
  const sentTo: number[] = [];
  const history = new DigestHistory(raft as RaftCore, {
    announceDigest: (id) => void sentTo.push(id),
  });
  history.recordOwn({ index: 5, digest: 111 });
  history.receive(2, 5, 222);
  return { history, sentTo, raft };
}

test("a digest, which is sent only once, still counts after another node connects", () => {
  const { history } = disputed();
  history.connected(3);
  expect(() => history.receive(3, 5, 222)).toThrow(DivergenceError);
});

test("a node that connects again loses its digest, and gets this node's again", () => {
  const { history, sentTo } = disputed();
  history.connected(2);
  history.receive(3, 5, 222);
  expect(sentTo).toEqual([2, 3, 2, 3]);
});

test("an entry that is only in memory is compared once it is durable", () => {
  const { history, sentTo, raft } = disputed(4);
  history.receive(3, 5, 222);
  expect(sentTo).toEqual([]);
  raft.durableIndex = 5;
  expect(() => history.receive(2, 6, 333)).toThrow(DivergenceError);
});
