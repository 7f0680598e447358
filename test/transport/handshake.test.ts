import { expect, test } from "bun:test";
import { encodeIntroduction, type Hello, parseHello } from "../../src/transport/handshake.ts";

const HELLO: Hello = {
  protocol: 2,
  purpose: "messages",
  clusterId: "",
  nodeId: 2,
  incarnation: 1,
  runs: [1],
  term: 1,
  lastIndex: 0,
  toNodeId: 0,
  address: "127.0.0.1:1",
  nonce: "0".repeat(32),
  knows: 3,
};

test("the spaces after a hello carry its version", () => {
  const sent = encodeIntroduction(HELLO);
  const { knows, ...words } = HELLO;
  expect(parseHello(sent).knows).toBe(knows);
  expect(parseHello(Buffer.from(JSON.stringify(words)))).toEqual({ ...words, knows: 1 });
});

test("names that a later release may add are skipped", () => {
  const later = Buffer.from(JSON.stringify({ ...HELLO, more: 1 }));
  expect(parseHello(later)).toEqual({ ...HELLO, knows: 1 });
});
