import { expect, test } from "bun:test";
import { UnconfirmedPops } from "../../../src/server/clients/unconfirmed_pops.ts";

function connection() {
  const timers: (() => void)[] = [];
  const state = { wasReset: false, settled: {} as Record<string, boolean> };
  const pops = new UnconfirmedPops({
    clock: { after: (_, run) => (timers.push(run), { cancel() {} }) },
    hasEnded: () => false,
    wasReset: () => state.wasReset,
    onEmpty() {},
  });
  return {
    pops,
    state,
    add: (name: string) => pops.add((isDelivered) => state.settled[name] = isDelivered),
    check(times: number) {
      for (let done = 0; done < times; done++) timers.shift()?.();
    },
  };
}

test("a reply is delivered after ten quiet checks, or after two that follow input", () => {
  const { pops, state, add, check } = connection();
  add("followed");
  pops.sent();
  pops.heard();
  add("quiet");
  pops.sent();
  add("unsent");
  check(1);
  expect(state.settled).toEqual({});
  check(8);
  expect(state.settled).toEqual({ followed: true });
  check(100);
  expect(state.settled).toEqual({ followed: true, quiet: true });
});

test("a reset puts back what was sent, even if input has crossed the reply", () => {
  const { pops, state, add, check } = connection();
  add("sent");
  pops.sent();
  pops.heard();
  add("unsent");
  state.wasReset = true;
  check(2);
  expect(state.settled).toEqual({ sent: false, unsent: false });
  expect(pops.isEmpty).toBe(true);
});
