import { expect, test } from "bun:test";
import { ClientTable, ClientTotals } from "../../../src/server/clients/client_table.ts";
import { FakeSession } from "../fakes.ts";

test("ClientTable visits an inactive client once, and again after its next activity", () => {
  let visits = 0;
  class Visited extends FakeSession {
    override get ownBufferBytes(): number {
      visits++;
      return 10;
    }
  }
  const table = new ClientTable();
  for (let id = 0; id < 100; id++) table.set(id, new Visited(id));
  expect(table.totals(100)).toMatchObject({ active: 100, heldBytes: 1000 });
  expect(table.totals(1000)).toMatchObject({ active: 0, heldBytes: 1000 });
  visits = 0;
  const session = table.get(7)!;
  session.onActivity!();
  session.type = "pubsub";
  table.delete(8);
  for (const nowMs of [2000, 3000]) {
    expect(table.totals(nowMs)).toMatchObject({ subscribed: 1, heldBytes: 990 });
  }
  expect(visits).toBe(1);
  for (const id of table.keys()) table.delete(id);
  expect(table.totals(4000)).toEqual(new ClientTotals());
});
