// Compares the data that nodes serve.
import { expect } from "bun:test";
import { maxOf } from "../../src/base/arrays.ts";
import { orThrow, type TestCluster } from "../system/cluster/cluster.ts";
import { type Decoded, RespClient } from "../system/resp_client.ts";
import { TIMEOUT_MS } from "./upgrades.ts";
import { readsOf } from "./workload.ts";

/** By key: the replies to the commands that read all of it. */
export type View = Record<string, Decoded[]>;

/** The data of the first database at one node. */
export async function viewOf(port: number): Promise<View> {
  return (await viewsOf([port]))[0];
}

/** The views of nodes of one cluster, with all times of day by one offset of the wall clock. */
async function viewsOf(ports: readonly number[]): Promise<View[]> {
  const clients = await Promise.all(ports.map((port) => RespClient.open(port)));
  const timeOfDay = async () => orThrow(await clients[0].command("PEXPIRETIME", "empty"));
  for (;;) {
    const before = await timeOfDay();
    const views = await Promise.all(clients.map(readAll));
    if (await timeOfDay() !== before) continue;
    for (const client of clients) client.close();
    return views;
  }
}

/** Hashes and sets are sorted, as their order may change. */
async function readAll(client: RespClient): Promise<View> {
  const view: View = {};
  for (const key of await client.command("KEYS", "*") as string[]) {
    const type = String(await client.command("TYPE", key));
    view[key] = (await client.pipeline(readsOf(key, type))).map(orThrow);
    if (type === "stream") view[key] = view[key].map(withoutLaterFields);
    if (type === "hash" || type === "set") (view[key][0] as string[]).sort();
  }
  return view;
}

/**
 * Expects equal views. Expiries and the times of consumer groups are log time, so their times of
 * day all move when a new leader, whose log time may be half a second off, follows its wall clock.
 */
export function expectSameData(view: View, expected: View): void {
  const latest = (of: View) => maxOf((Object.values(of) as unknown[][][][]).flat(3).filter(isTime));
  const movedMs = latest(view) - latest(expected);
  expect(Math.abs(movedMs)).toBeLessThan(1000);
  const movedBack = (reply: Decoded): Decoded =>
    Array.isArray(reply) ? reply.map(movedBack) : isTime(reply) ? reply - movedMs : reply;
  for (const [key, replies] of Object.entries(view)) {
    expect(replies.map(movedBack), key).toEqual(expected[key]);
  }
  expect(Object.keys(view).length).toBe(Object.keys(expected).length);
}

function isTime(reply: unknown): reply is number {
  return typeof reply === "number" && reply > Date.now() - TIMEOUT_MS;
}

/** The fields of XINFO STREAM that all streams have from version 6 of the state machine on. */
const LATER_FIELD = /^(idmp-\w+|[pi]ids-\w+|nacked-count)$/;

/** Removes these fields: a restored node is at the newest version, and tracked IDs expire. */
function withoutLaterFields(reply: Decoded): Decoded {
  if (!Array.isArray(reply)) return reply;
  const isUsed = reply.includes("iids-added") && reply[reply.indexOf("iids-added") + 1] !== 0;
  const isDropped = (name: Decoded) =>
    typeof name === "string" && LATER_FIELD.test(name) && (!isUsed || name.endsWith("-tracked"));
  return reply.filter((name, at) => !isDropped(name) && !isDropped(reply[at - 1]))
    .map(withoutLaterFields);
}

/** Expects equal digests of all replies, and equal data as each node has them. */
export async function expectAgreement(cluster: TestCluster): Promise<void> {
  await cluster.converged();
  const [first, ...others] = await viewsOf(cluster.nodes.map(({ port }) => port));
  for (const view of others) {
    for (const key of Object.keys({ ...first, ...view })) {
      expect(view[key], key).toEqual(first[key]);
    }
  }
  expect(cluster.output).not.toMatch(/digest|differ/i);
}
