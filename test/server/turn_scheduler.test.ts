import { expect, test } from "bun:test";
import { TurnScheduler } from "../../src/server/turn_scheduler.ts";

/** Runs all turns that `begin` causes, and returns the parts that ran. */
function partsAfter(
  begin: (scheduler: TurnScheduler) => void,
  during: Partial<Record<"group" | "clients", (scheduler: TurnScheduler) => void>> = {},
): string[] {
  const turns: (() => void)[] = [];
  const ran: string[] = [];
  const part = (name: "group" | "clients") => () => {
    ran.push(name);
    during[name]?.(scheduler);
    delete during[name];
  };
  const options = {
    schedule: (turn: () => void) => void turns.push(turn),
    fatal: expect.unreachable,
  };
  const scheduler = new TurnScheduler(options as never, {
    runGroup: part("group"),
    serveClients: part("clients"),
  });
  begin(scheduler);
  for (const turn of turns) turn();
  return ran;
}

const all = (scheduler: TurnScheduler) => scheduler.schedule();
const output = (scheduler: TurnScheduler) => scheduler.scheduleOutput();

test("a turn with only output does not run the Raft group", () => {
  expect(partsAfter(output)).toEqual(["clients"]);
  expect(partsAfter((each) => [output(each), all(each)])).toEqual(["group", "clients"]);
});

test("the group's replies need no further turn, but later requests do", () => {
  expect(partsAfter(all, { group: output })).toEqual(["group", "clients"]);
  expect(partsAfter(all, { clients: output })).toEqual(["group", "clients", "clients"]);
  expect(partsAfter(all, { group: all })).toEqual(["group", "clients", "group", "clients"]);
});
