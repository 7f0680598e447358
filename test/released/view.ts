// What clients see of the data in the archives of this folder.
// Usage: bun test/released/view.ts PORT > test/released/NAME.json
import { createHash } from "node:crypto";
import process from "node:process";
import { type Decoded, RespClient, RespError } from "../system/resp_client.ts";

/** Longer values are recorded by their hash. */
const TEXT_LENGTH_MAX = 60;
const DATABASES = ["0", "1", "5"];
const SCRIPT_SHA = "d3c21d0c2b9ca22f82737626a27bcaf5d288f99f";

type Call = (...argv: string[]) => Promise<Decoded[]>;

/**
 * Returns each key with its type, expiry time and value, and the users, scripts and settings. An
 * expiry within `toleranceMs` of a whole second is shown as that second.
 */
export async function viewOf(port: number, toleranceMs = 0): Promise<Record<string, string>> {
  const client = await RespClient.open(port);
  const call: Call = async (...argv) => {
    const reply = await client.command(...argv);
    if (reply instanceof RespError) throw new Error(`${argv.join(" ")}: ${reply.text}`);
    const items = Array.isArray(reply) ? reply : [reply];
    return argv[0].endsWith("PEXPIRETIME") ? items.map((ms) => rounded(ms, toleranceMs)) : items;
  };
  const view: Record<string, string> = {};
  const user = await call("ACL", "GETUSER", "reader");
  for (const field of ["passwords", "commands", "keys"]) {
    view[`user reader: ${field}`] = String(user[user.indexOf(field) + 1]);
  }
  view.script = summary(await call("EVALSHA", SCRIPT_SHA, "1", "string"));
  view.function = summary(await call("FCALL", "twice", "0", "21"));
  for (const name of ["maxmemory-policy", "notify-keyspace-events"]) {
    view[name] = String((await call("CONFIG", "GET", name))[1]);
  }
  for (const database of DATABASES) {
    await call("SELECT", database);
    for (const key of (await call("KEYS", "*")).map(String).sort()) {
      const [type] = await call("TYPE", key);
      const [expiry] = await call("PEXPIRETIME", key);
      view[`db ${database}: ${key}`] = `${type} ${expiry} ${summary(await read(call, type, key))}`;
    }
  }
  client.close();
  return view;
}

function rounded(expiry: Decoded, toleranceMs: number): Decoded {
  const second = Math.round(Number(expiry) / 1000) * 1000;
  return second > 0 && Math.abs(Number(expiry) - second) <= toleranceMs ? second : expiry;
}

/** Leaves out what may change: the order of hashes and sets, digits of scores, a group's lag. */
async function read(call: Call, type: Decoded, key: string): Promise<unknown> {
  switch (type) {
    case "string":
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
      throw new Error(`Cannot read ${key}: its type is ${type}`);
  }
}

function summary(value: unknown): string {
  const text = JSON.stringify(value);
  if (text.length <= TEXT_LENGTH_MAX) return text;
  return `sha256:${createHash("sha256").update(text).digest("hex").slice(0, 32)}`;
}

if (import.meta.main) console.log(JSON.stringify(await viewOf(Number(process.argv[2])), null, 2));
