import { expect } from "bun:test";
import { connect } from "node:net";
import { until } from "../harness.ts";
import { type Decoded, encodeCommand, RespClient } from "../resp_client.ts";

export const AT_MOST_ONCE = ["--pop-delivery", "at-most-once"];

/** Runs a command on a connection of its own. */
export async function ask(port: number, ...argv: string[]): Promise<Decoded> {
  const client = await RespClient.open(port);
  try {
    return await client.command(...argv);
  } finally {
    client.close();
  }
}

/** A numeric field of INFO. */
export async function field(port: number, name: string): Promise<number> {
  const match = new RegExp(`^${name}:(\\d+)`, "m").exec(String(await ask(port, "INFO")));
  expect(match).not.toBeNull();
  return Number(match![1]);
}

export function untilField(port: number, name: string, value: number): Promise<void> {
  return until(async () => await field(port, name) === value, `${name}:${value}`);
}

/** Larger than the buffers of a connection: its reply stays unsent while the client reads nothing. */
const LARGE_BYTES = 12 << 20;

/** Makes the value for `largeReply`. The zeros before its last byte are neither logged nor stored. */
export function makeLarge(slot = ""): string[] {
  return ["SETRANGE", `${slot}large`, `${LARGE_BYTES - 1}`, "x"];
}

/**
 * Commands whose replies fill the buffers of a connection. Later commands run only if they start
 * before that. A node that has paused delays a connection's first pop (A4), so a pop comes first.
 */
export function largeReply(slot = ""): string[][] {
  return [["LPOP", `${slot}missing`], ["GETDEL", `${slot}large`]];
}

/** Sends pops, and never reads. The result resets the connection. */
export async function popUnread(port: number, ...pops: string[][]): Promise<() => void> {
  const socket = connect({ port, host: "127.0.0.1" }).on("error", () => {}).pause();
  await new Promise((resolve) => socket.once("connect", resolve));
  socket.pause();
  socket.write(pops.map(encodeCommand).join(""), "latin1");
  return () => socket.resetAndDestroy();
}

/**
 * Runs pops whose elements stay held until the result is called, or the node fails. Their replies
 * wait behind a large one, which the client does not read.
 */
export async function hold(port: number, ...pops: string[][]): Promise<() => void> {
  const slot = /\{.*\}/.exec(pops[0].join())?.[0] ?? "";
  await ask(port, ...makeLarge(slot));
  // The release of an earlier pop would hide these.
  await untilField(port, "held_elements", 0);
  const reset = await popUnread(port, ...largeReply(slot), ...pops);
  await until(async () => await field(port, "held_elements") > 0, "held elements");
  return reset;
}
