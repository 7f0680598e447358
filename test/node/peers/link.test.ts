import { expect, test } from "bun:test";
import { ClusterLink } from "../../../src/node/peers/link.ts";

test("a read index arrives with its term", () => {
  const handlers = new Map<number, (from: number, payload: Buffer) => void>();
  const send = (to: number, type: number, payload: Buffer) => handlers.get(type)!(to, payload);
  const points: number[][] = [];
  const link = new ClusterLink(() => {});
  link.attach(
    { send } as never,
    { onFrame: handlers.set.bind(handlers), watch() {} } as never,
    { peers: { receiveReadIndex: (...point: number[]) => points.push(point) } } as never,
  );
  link.answerReadIndex(2, 77, 15, 3);
  expect(points).toEqual([[77, 15, 3]]);
});
