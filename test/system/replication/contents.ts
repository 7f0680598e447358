import { type Decoded, RespClient } from "../resp_client.ts";
import { until } from "../harness.ts";
import { login } from "../tenants/logins.ts";

/** A source that does not wait for more replicas before it begins a full sync. */
export const AT_ONCE: readonly string[] = ["--repl-diskless-sync-delay", "0"];

/** The port of a server, with a password if it needs one or for a tenant. */
export type Endpoint = number | { readonly port: number; readonly password: string };

export async function connect(endpoint: Endpoint): Promise<RespClient> {
  if (typeof endpoint === "number") return await RespClient.open(endpoint);
  return await login(endpoint.port, endpoint.password);
}

const READS: Readonly<Record<string, (key: string) => string[]>> = {
  string: (key) => ["GET", key],
  list: (key) => ["LRANGE", key, "0", "-1"],
  set: (key) => ["SMEMBERS", key],
  zset: (key) => ["ZRANGE", key, "0", "-1", "WITHSCORES"],
  hash: (key) => ["HGETALL", key],
  stream: (key) => ["XRANGE", key, "-", "+"],
};

/**
 * All keys of a server with their types, values and expiries in steps of `expiryMs`, in an order of
 * their own.
 */
export async function contentsOf(
  endpoint: Endpoint,
  databases = 16,
  expiryMs = 1,
): Promise<ReadonlyMap<string, Decoded>> {
  const client = await connect(endpoint);
  const all = new Map<string, Decoded>();
  for (let db = 0; db < databases; db++) {
    const [, keys] = await client.pipeline([["SELECT", String(db)], ["KEYS", "*"]]);
    const names = (keys as string[]).sort();
    if (names.length === 0) continue;
    const types = await client.pipeline(names.map((key) => ["TYPE", key])) as string[];
    const values = await client.pipeline(names.map((key, i) => READS[types[i]](key)));
    const expiries = await client.pipeline(names.map((key) => ["PEXPIRETIME", key]));
    for (const [i, key] of names.entries()) {
      all.set(`${db} ${key}`, [
        types[i],
        Math.round(Number(expiries[i]) / expiryMs),
        inOrder(types[i], values[i]),
      ]);
    }
  }
  client.close();
  return all;
}

/** The estimate that PFCOUNT of Redis stores within a HyperLogLog. */
const STORED_ESTIMATE = /(?<=^HYLL.{4}).{8}/s;

/** Members and fields come in the order of each server. */
function inOrder(type: string, value: Decoded): Decoded {
  if (type === "string") return String(value).replace(STORED_ESTIMATE, "");
  if (type === "set") return (value as string[]).sort();
  // Redis 8 writes some numbers with an exponent.
  if (type === "zset") {
    return (value as string[]).map((word, i) =>
      i % 2 === 0 || !/\d/.test(word) ? word : String(Number(word))
    );
  }
  if (type !== "hash") return value;
  const words = value as string[];
  return words.flatMap((word, i) => i % 2 === 0 ? [`${word}: ${words[i + 1]}`] : []).sort();
}

/** The fields of INFO of a section. */
export async function infoOf(
  endpoint: Endpoint,
  section = "replication",
): Promise<Record<string, string>> {
  const client = await connect(endpoint);
  const text = String(await client.command("INFO", section));
  client.close();
  return Object.fromEntries(
    [...text.matchAll(/^([^#:\r\n]+):([^\r\n]*)/gm)].map(([, name, value]) => [name, value]),
  );
}

/** Waits until a replica is connected and has all that the source has sent. */
export async function caughtUp(source: Endpoint, replica: Endpoint): Promise<void> {
  await until(
    async () => {
      const [from, to] = await Promise.all([infoOf(source), infoOf(replica)]);
      return to.master_link_status === "up" &&
        Number(to.slave_repl_offset) >= Number(from.master_repl_offset);
    },
    "the replica has all",
    60_000,
  );
}
