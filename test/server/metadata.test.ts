import { expect, test } from "bun:test";
import { join } from "node:path";
import { makeMetadata, type Metadata, sideTablesOf } from "../../src/server/metadata.ts";
import { SqlRedisOperations } from "../../src/storage/keys/sql_operations.ts";
import { THE_DEFAULT_TENANT } from "../../src/storage/metadata/tenants.ts";
import { hashPassword } from "../../src/storage/metadata/users.ts";
import { loadSqlite } from "../../src/storage/sqlite/load.ts";
import { temporaryDirectory } from "../storage/log/fixture.ts";

const driver = await loadSqlite();

/** Applies `change` as one entry, and returns the metadata that the next start finds. */
async function afterRestart(change: (metadata: Metadata) => void): Promise<Metadata> {
  const directory = temporaryDirectory();
  const open = (metadata: Metadata) =>
    new SqlRedisOperations(
      driver.open(join(directory.path, "state.db"), { synchronous: "normal" }),
      { cacheBytes: 2 ** 20, now: () => 0, sideTables: sideTablesOf(metadata) },
    );
  const [before, after] = [makeMetadata(), makeMetadata()];
  const ops = open(before);
  change(before);
  ops.setApplied({ ...ops.applied, index: 1 });
  ops.flushAll();
  await ops.close();
  await open(after).close();
  directory.remove();
  return after;
}

test("each part of the metadata that writes a table is in the catalog of tables", () => {
  const metadata = makeMetadata();
  const listed = sideTablesOf(metadata);
  const unlisted = Object.entries(metadata)
    .filter(([, part]) => "writeSome" in part && !listed.includes(part));
  expect(unlisted.map(([name]) => name)).toEqual([]);
});

test("function libraries survive a restart", async () => {
  const { libraries } = await afterRestart(({ libraries }) => libraries.set(1, "code"));
  expect(libraries.rows.map(([, data]) => data)).toEqual(["code"]);
});

test("users survive a restart", async () => {
  const passwords = [hashPassword("secret")];
  const user = { isOn: true, noPass: false, sanitize: "", passwords, selectors: [] };
  const { users } = await afterRestart(({ users }) => users.set("ann", user));
  expect(users.find("ann")).toEqual(user);
});

test("tenants survive a restart", async () => {
  const limits = { ...THE_DEFAULT_TENANT.limits, "max-indexes": 10, "max-work": 100 };
  const tenant = { id: 1, name: "shop", credentials: [], limits, settings: {} };
  const { tenants } = await afterRestart(({ tenants }) => tenants.set("shop", tenant));
  expect(tenants.withId(1)).toEqual(tenant);
});
