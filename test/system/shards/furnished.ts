// A tenant with keys, a function, a script and a search index, for tests of the tools that copy it.
import { createHash } from "node:crypto";
import { type ClusterNode, orThrow } from "../cluster/cluster.ts";
import { RespClient } from "../resp_client.ts";
import { expectReplies, library, login, run } from "../tenants/logins.ts";

export const SCRIPT = "return redis.call('GET', 'a') .. redis.call('GET', 'b')";
export const SCRIPT_SHA: string = createHash("sha1").update(SCRIPT).digest("hex");
/** The keys of `furnish`, each after its database. They belong to several slots. */
export const FURNISHED_KEYS: readonly string[] = ["0 a", "0 b", "0 item:1", "5 elsewhere"];

/** Runs `use` on a connection of the tenant with this password; of the default one without. */
export async function asTenant<T>(
  { port }: Pick<ClusterNode, "port">,
  password: string | undefined,
  use: (client: RespClient) => Promise<T>,
): Promise<T> {
  const client = await (password === undefined ? RespClient.open(port) : login(port, password));
  return await use(client).finally(() => client.close());
}

export async function furnish(client: RespClient): Promise<void> {
  await expectReplies(client, [
    ["MSET a 1 b 2", "OK"],
    ["FT.CREATE items ON HASH PREFIX 1 item: SCHEMA name TEXT", "OK"],
    ["HSET item:1 name kettle", 1],
    ["SELECT 5", "OK"],
    ["SET elsewhere 5", "OK"],
  ]);
  orThrow(await client.command("FUNCTION", "LOAD", library("kept")));
  await run(client, "SCRIPT LOAD", SCRIPT);
}

/** Expects the keys and the function, which an RDB file has. */
export async function expectData(client: RespClient): Promise<void> {
  await expectReplies(client, [
    ["SELECT 5", "OK"],
    ["KEYS *", ["elsewhere"]],
    ["SELECT 0", "OK"],
    ["MGET a b", ["1", "2"]],
    ["DBSIZE", 3],
    ["FCALL f 0", "kept"],
  ]);
}

/** Also expects the index. */
export async function expectFurnished(client: RespClient): Promise<void> {
  await expectData(client);
  await expectReplies(client, [["FT.SEARCH items kettle NOCONTENT", [1, "item:1"]]]);
}
