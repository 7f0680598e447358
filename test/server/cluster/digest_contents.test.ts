import { expect, test } from "bun:test";
import {
  DoubleReply,
  ErrorReply,
  MapReply,
  PairsReply,
  SetReply,
} from "../../../src/resp/reply.ts";
import { digestReply } from "../../../src/server/cluster/digest.ts";
import { SINCE } from "../../../src/state_versions.ts";

test.each(Object.entries({
  double: (n: number) => new DoubleReply(`${n}.5`),
  map: (n: number) => new MapReply([["a", n]]),
  set: (n: number) => new SetReply([n]),
  pairs: (n: number) => new PairsReply([["a", n]]),
  error: (n: number) => new ErrorReply(`ERR ${n}`),
  integer: (n: number) => n * 2 ** 32,
}))("the digest covers the content of a %s, but not in logs of earlier releases", (_, make) => {
  const differs = (version: number) =>
    digestReply(7, make(1), version) !== digestReply(7, make(2), version);
  expect([differs(SINCE.wholeDigests), differs(SINCE.wholeDigests - 1)]).toEqual([true, false]);
});
