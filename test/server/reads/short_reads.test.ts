import { expect, test } from "bun:test";
import { DataContext } from "../../../src/commands/data_context.ts";
import { ShortReads } from "../../../src/server/reads/short_reads.ts";
import { TenantsTable } from "../../../src/storage/metadata/tenants.ts";
import { ModelRedisOperations } from "../../storage/model/redis_operations.ts";
import { fakePrng, FakeSession, pendingOf } from "../fakes.ts";

test("reads are short by the size of all their replies, not by that of their keys", () => {
  const ops = new ModelRedisOperations();
  const request = (line: string) => pendingOf(new FakeSession(), line.split(" "));
  const { command, argv } = request("SETRANGE k 200000 x");
  command.run(new DataContext(ops, fakePrng()), argv);
  const reads = new ShortReads(ops, new TenantsTable());
  const lists = ["GET k", "GET k; STRLEN k; GETRANGE k 0 9", "GET k; GET k", "MGET k k"];
  expect(lists.map((list) => reads.areShort(list.split("; ").map(request))))
    .toEqual([true, true, false, false]);
});
