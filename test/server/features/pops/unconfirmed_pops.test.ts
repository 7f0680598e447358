import { expect, test } from "bun:test";
import { UnconfirmedPops } from "../../../../src/server/features/pops/unconfirmed_pops.ts";

function connection() {
  const timers: (() => void)[] = [];
  const state = { written: 0, settled: {} as Record<string, boolean> };
  const after = (_: number, run: () => void) => (timers.push(run), { cancel() {} });
  const pops = new UnconfirmedPops({ after }, { written: () => state.written, abort() {} });
  const pop = (name: string, end?: number) => {
    pops.add((isDelivered) => state.settled[name] = isDelivered);
    if (end !== undefined) pops.onQueued(end);
  };
  const wait = () => timers.splice(0).forEach((run) => run());
  return { pops, state, timers, pop, wait };
}

test("a reply is delivered as soon as it is written, whatever follows it", () => {
  const { pops, state, timers, pop, wait } = connection();
  pop("a", 10);
  pop("b", 20);
  state.written = 15;
  pops.onWritten();
  expect(state.settled).toEqual({ a: true });
  wait();
  expect(state.settled).toEqual({ a: true });
  state.written = 20;
  wait();
  expect([state.settled, timers]).toEqual([{ a: true, b: true }, []]);
});

test("the end of a connection undoes only the pops whose replies were not written in full", () => {
  const { pops, state, pop } = connection();
  pop("a", 10);
  pop("b", 20);
  pop("c");
  pops.onClosed(19);
  expect(state.settled).toEqual({ a: true, b: false, c: false });
});

test("a reply that an error replaces undoes its own pop alone", () => {
  const { pops, state, pop } = connection();
  pop("a", 10);
  pop("b");
  pops.replyLost();
  expect(state.settled).toEqual({ b: false });
});
