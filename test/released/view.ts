// What clients see of the data in the archives of this folder.
// Usage: bun test/released/view.ts PORT > test/released/NAME.json
import { createHash } from "node:crypto";
import process from "node:process";
import { until } from "../system/harness.ts";
import { type Decoded, RespClient, RespError } from "../system/resp_client.ts";

/** Longer values are recorded by their hash. */
const TEXT_LENGTH_MAX = 60;
const DATABASES = ["0", "1", "2", "3", "4", "5", "9"];
const SCRIPT_SHA = "d3c21d0c2b9ca22f82737626a27bcaf5d288f99f";

/** The reads of the types whose replies are compared as they are. `K` stands for the key. */
const READS: Readonly<Record<string, readonly string[]>> = {
  "MBbloom--": ["BF.CARD K", "BF.MEXISTS K b0 b999 never"],
  "vectorset": ["VCARD K", "VEMB K e9", "VGETATTR K e77", "VSIM K ELE e9 COUNT 1 FILTER .n<101"],
  "TSDB-TYPE": ["TS.RANGE K - +", "TS.GET K LATEST", "TS.QUERYINDEX room=hall"],
  "array": ["ARSCAN K 0 1000000000", "ARNEXT K"],
  "MBbloomCF": ["CF.MEXISTS K c0 c5 c999 never"],
  "CMSk-TYPE": ["CMS.INFO K", "CMS.QUERY K w0 w299"],
  "TopK-TYPE": ["TOPK.LIST K WITHCOUNT"],
  "TDIS-TYPE": ["TDIGEST.QUANTILE K 0 0.5 0.99"],
};

/** A query for each index, by the name under which the view has its documents. */
const SEARCHES: Readonly<Record<string, readonly string[]>> = {
  "db 2: doc:*": ["documents", "run word3 @g:{g1} @n:[100 400] @at:[45 10 4000 km]"],
  "db 2: person:*": ["people", "@tags:{t1}"],
  "shop, db 0: doc:*": ["docs", "@g:{shop}"],
  "blog, db 0: doc:*": ["docs", "@g:{blog}"],
};

/** Settings of later releases, which are in the view if they have these values. */
const LATER_SETTINGS = {
  "consistency": "lease",
  "durability": "memory",
  "pop-delivery": "at-least-once",
};

type View = Record<string, string>;
type Call = (...argv: string[]) => Promise<Decoded[]>;

/**
 * Returns each key with its type, expiry time and value, and the users, scripts, settings and
 * tenants. An expiry within `toleranceMs` of a whole second is shown as that second.
 */
export async function viewOf(port: number, toleranceMs = 0): Promise<View> {
  const client = await RespClient.open(port);
  const call: Call = async (...argv) => {
    const reply = await client.command(...argv);
    if (reply instanceof RespError) throw new Error(`${argv.join(" ")}: ${reply.text}`);
    const items = Array.isArray(reply) ? reply : [reply];
    return argv[0].endsWith("PEXPIRETIME") ? items.map((ms) => rounded(ms, toleranceMs)) : items;
  };
  const isHeld = async () => /held_elements:[1-9]/.test(String(await call("INFO")));
  await until(async () => !await isHeld(), "the return of popped elements");
  const view: View = {};
  const user = await call("ACL", "GETUSER", "reader");
  for (const field of ["passwords", "commands", "keys"]) {
    view[`user reader: ${field}`] = String(user[user.indexOf(field) + 1]);
  }
  view.script = summary(await call("EVALSHA", SCRIPT_SHA, "1", "string"));
  Object.assign(view, await tenantView(call, ""));
  for (const tenant of ["shop", "gone", "blog"]) {
    await call("RESET");
    if (await client.command("TENANT", "USE", tenant) !== "OK") continue;
    Object.assign(view, await tenantView(call, `${tenant}, `));
    view[`${tenant}, maxmemory`] = String((await call("CONFIG", "GET", "maxmemory"))[1]);
  }
  client.close();
  return view;
}

async function tenantView(call: Call, prefix: string): Promise<View> {
  const view: View = { [`${prefix}function`]: summary(await call("FCALL", "twice", "0", "21")) };
  for (const name of ["maxmemory-policy", "notify-keyspace-events"]) {
    view[prefix + name] = String((await call("CONFIG", "GET", name))[1]);
  }
  for (const [name, value] of Object.entries(LATER_SETTINGS)) {
    if ((await call("CONFIG", "GET", name))[1] === value) view[prefix + name] = value;
  }
  for (const database of DATABASES) {
    await call("SELECT", database);
    const keys = (await call("KEYS", "*")).map(String).sort();
    // Numbered documents share a line.
    const nameOf = (key: string) => `${prefix}db ${database}: ${key.replace(/:\d+$/, ":*")}`;
    for (const [name, group] of Map.groupBy(keys, nameOf)) {
      const lines = await Promise.all(group.map((key) => lineOf(call, key)));
      view[name] = lines.length === 1
        ? lines[0]
        : `${lines.length} keys ${summary([group, lines])}`;
      if (!(name in SEARCHES)) continue;
      const found = await call("FT.SEARCH", ...SEARCHES[name], "NOCONTENT", "LIMIT", "0", "100");
      view[`${name}, searched`] = `${found[0]} keys ${summary(found.slice(1).sort())}`;
    }
  }
  return view;
}

async function lineOf(call: Call, key: string): Promise<string> {
  const [[type], [expiry]] = await Promise.all([call("TYPE", key), call("PEXPIRETIME", key)]);
  return `${type} ${expiry} ${summary(await read(call, String(type), key))}`;
}

function rounded(expiry: Decoded, toleranceMs: number): Decoded {
  const second = Math.round(Number(expiry) / 1000) * 1000;
  return second > 0 && Math.abs(Number(expiry) - second) <= toleranceMs ? second : expiry;
}

/** Leaves out what may change: the order of hashes and sets, digits of scores, a group's lag. */
async function read(call: Call, type: string, key: string): Promise<unknown> {
  switch (type) {
    case "string":
      // As JSON, its zeros would take 60 MB.
      if (key === "sparse") return Bun.hash.crc32(String(await call("GET", key)));
      return await call("GET", key);
    case "list":
      return await call("LRANGE", key, "0", "-1");
    case "set":
      return (await call("SMEMBERS", key)).sort();
    case "zset":
      return (await call("ZRANGE", key, "0", "-1", "WITHSCORES"))
        .map((item, i) => i % 2 ? String(Number(String(item).replace("inf", "Infinity"))) : item);
    case "hash": {
      const fields = (await call("HKEYS", key)).map(String).sort();
      const expiries = await call("HPEXPIRETIME", key, "FIELDS", `${fields.length}`, ...fields);
      return [fields, await call("HMGET", key, ...fields), expiries];
    }
    case "stream": {
      const groups = (await call("XINFO", "GROUPS", key)) as Decoded[][];
      const pending = await call("XPENDING", key, "g");
      return [await call("XRANGE", key, "-", "+"), groups.map((each) => each.slice(0, 8)), pending];
    }
    case "ReJSON-RL":
      return await call("JSON.GET", key);
    default:
      if (!(type in READS)) throw new Error(`Cannot read ${key}: its type is ${type}`);
      return await Promise.all(
        READS[type].map((line) => call(...line.replace(/ K\b/, ` ${key}`).split(" "))),
      );
  }
}

function summary(value: unknown): string {
  const text = JSON.stringify(value);
  if (text.length <= TEXT_LENGTH_MAX) return text;
  return `sha256:${createHash("sha256").update(text).digest("hex").slice(0, 32)}`;
}

if (import.meta.main) console.log(JSON.stringify(await viewOf(Number(process.argv[2])), null, 2));
