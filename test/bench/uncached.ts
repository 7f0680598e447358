import process from "node:process";
import { startBalsa } from "../system/harness.ts";
import { drive, request } from "./driver.ts";
import { capture, median, parseCsv } from "./load.ts";
import { type Side, startKvrocks, startOther } from "./other_servers.ts";
import { table } from "./report.ts";

const CACHE_MB = 16;
const VALUE = "x".repeat(200);
/** The strings, and the fields of the hash, each take ten times the cache. */
const KEYS = Math.round(10 * CACHE_MB * 2 ** 20 / VALUE.length);
const PER_REQUEST = 100;
const REQUESTS = 60_000;
const ROUNDS = 3;
const KEY = "k:__rand_int__";
const ROWS = [["GET", KEY], ["SET", KEY, VALUE], ["HGET", "h", KEY], ["HSET", "h", KEY, VALUE]];

/**
 * Random reads and writes with ten times as much data as cache. Compares Balsa with Kvrocks
 * ($KVROCKS) and with another executable of Balsa ($BALSA_OTHER). Resolves to the table.
 */
export async function benchUncached(): Promise<string> {
  const { KVROCKS, BALSA_OTHER } = process.env;
  if (!KVROCKS && !BALSA_OTHER) throw new Error("Set KVROCKS or BALSA_OTHER to an executable");
  const args = ["--cache-mb", String(CACHE_MB)];
  const sides = new Map<string, Side>([["Balsa", await startBalsa({ http: false, args })]]);
  if (KVROCKS) sides.set("Kvrocks", await startKvrocks(KVROCKS, CACHE_MB));
  if (BALSA_OTHER) sides.set("other", await startOther(BALSA_OTHER, args));
  for (const [name, { port }] of sides) {
    await fill(port, ["MSET"]);
    await fill(port, ["HSET", "h"]);
    console.log(`  ${name} has ${KEYS} strings and as many fields`);
  }
  const rows: string[][] = [];
  for (const words of ROWS) {
    const samples = [...sides].map((): number[] => []);
    for (let round = 0; round < ROUNDS; round++) {
      for (const [at, { port }] of [...sides.values()].entries()) {
        samples[at].push(await rateOf(port, words));
      }
    }
    const [own, ...others] = samples.map(median);
    const compared = others.flatMap((rate) => [rate.toFixed(0), (own / rate).toFixed(2)]);
    rows.push([words[0], own.toFixed(0), ...compared]);
  }
  for (const side of sides.values()) await side.kill9();
  const titles = [...sides.keys()].slice(1).flatMap((name) => [`${name}/s`, `Balsa ÷ ${name}`]);
  return table(["", "Balsa/s", ...titles], rows);
}

async function fill(port: number, head: readonly string[]): Promise<void> {
  let next = 0;
  const { errors, error } = await drive(port, 4, 2, () => {
    if (next >= KEYS) return undefined;
    const words = [...head];
    // redis-benchmark writes 12 digits for __rand_int__.
    for (let i = 0; i < PER_REQUEST; i++) words.push(`k:${`${next++}`.padStart(12, "0")}`, VALUE);
    return request(...words);
  });
  if (errors > 0) throw new Error(error);
}

async function rateOf(port: number, words: readonly string[]): Promise<number> {
  const flags = ["-p", port, "-n", REQUESTS, "-r", KEYS, "--csv"].map(String);
  const text = await capture("redis-benchmark", [...flags, ...words]);
  return parseCsv(text, words[0]).requestsPerSecond;
}
