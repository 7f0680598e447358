import { setTimeout as sleep } from "node:timers/promises";
import { ErrorReply } from "../../src/resp/reply.ts";
import { rawReply } from "./format_reply.ts";
import type { CliSession, OutputFormat } from "./session.ts";

const DEFAULT_INTERVAL_MS = 1000;
const PING_PAUSE_MS = 10;
const ROWS_PER_HEADER = 20;
const STAT_WIDTHS = [11, 9, 8, 8, 20, 0];
const STAT_HEADER = "------- data ------ --------------------- load --------------------\n" +
  statRow(["keys", "mem", "clients", "blocked", "requests", "connections"]);

/** `--stat`: writes a row of INFO's counters for each interval. Returns only after an error. */
export async function stat(session: CliSession, intervalMs: number): Promise<false> {
  let previousRequests: number | undefined;
  for (let row = 0;; row++) {
    const reply = await (await session.connect()).call("INFO");
    if (reply instanceof ErrorReply) {
      session.show(reply);
      return false;
    }
    const info = rawReply(reply);
    const field = (name: string) => new RegExp(`^${name}:(\\S*)`, "m").exec(info)?.[1] ?? "";
    const keys = [...info.matchAll(/^db\d+:keys=(\d+)/gm)].reduce(
      (sum, [, n]) => sum + Number(n),
      0,
    );
    const requests = Number(field("total_commands_processed"));
    if (row % ROWS_PER_HEADER === 0) session.write(STAT_HEADER);
    session.write(statRow([
      `${keys}`,
      field("used_memory_human"),
      field("connected_clients"),
      field("blocked_clients"),
      `${requests} (+${Math.max(0, requests - (previousRequests ?? requests))})`,
      field("total_connections_received"),
    ]));
    previousRequests = requests;
    await sleep(intervalMs || DEFAULT_INTERVAL_MS);
  }
}

function statRow(cells: readonly string[]): string {
  return cells.map((cell, i) => cell.padEnd(STAT_WIDTHS[i])).join("") + "\n";
}

/**
 * `--latency`: measures the round trip of PING in milliseconds. With formatted output it updates
 * one line until it is interrupted. Otherwise it writes one result after the interval.
 */
export async function latency(
  session: CliSession,
  format: OutputFormat,
  intervalMs: number,
): Promise<boolean> {
  const client = await session.connect();
  const endMs = performance.now() + (intervalMs || DEFAULT_INTERVAL_MS);
  let minMs = Infinity;
  let maxMs = 0;
  let totalMs = 0;
  for (let count = 1;; count++) {
    const startMs = performance.now();
    const reply = await client.call("PING");
    const roundTripMs = performance.now() - startMs;
    if (reply instanceof ErrorReply) {
      session.show(reply);
      return false;
    }
    minMs = Math.min(minMs, roundTripMs);
    maxMs = Math.max(maxMs, roundTripMs);
    totalMs += roundTripMs;
    const min = Math.floor(minMs);
    const max = Math.ceil(maxMs);
    const avg = (totalMs / count).toFixed(2);
    if (format === "formatted") {
      session.write(`\r\x1b[2Kmin: ${min}, max: ${max}, avg: ${avg} (${count} samples)`);
    } else if (performance.now() >= endMs) {
      const line = format === "json"
        ? JSON.stringify({ min, max, avg: Number(avg), count })
        : [min, max, avg, count].join(format === "csv" ? "," : " ");
      session.write(`${line}\n`);
      return true;
    }
    await sleep(PING_PAUSE_MS);
  }
}
