import { Redis } from "@upstash/redis";
import type { ClusterNode } from "../cluster/cluster.ts";
import { type Answer, ask as request } from "../http_client.ts";

export const TOKEN = "admin";
export const WITH_HTTP: readonly string[] = ["--http-port", "auto"];

export function urlOf(node: ClusterNode): string {
  return [...node.output.matchAll(/http:\/\/127\.0\.0\.1:\d+/g)].at(-1)![0];
}

export function portOf(node: ClusterNode): number {
  return Number(new URL(urlOf(node)).port);
}

export function bearer(token: string): Record<string, string> {
  return { Authorization: `Bearer ${token}` };
}

/** Posts JSON to the HTTP port of a node or a proxy. */
export function postTo(
  port: number,
  path: string,
  body: unknown,
  headers: Record<string, string>,
): Promise<Answer> {
  return request(port, path, { method: "POST", body: JSON.stringify(body), headers });
}

/** The SDK without its retries, which would hide a failure. */
export function sdkOf(node: ClusterNode): Redis {
  return new Redis({ url: urlOf(node), token: TOKEN, enableTelemetry: false, retry: false });
}

/** Posts JSON, and returns the status and the JSON of the response. */
export async function post(
  node: ClusterNode,
  path: string,
  body: unknown,
  headers: Record<string, string> = {},
): Promise<{ status: number; json: ReturnType<typeof JSON.parse> }> {
  const response = await fetch(urlOf(node) + path, {
    method: "POST",
    body: JSON.stringify(body),
    headers: { Authorization: `Bearer ${TOKEN}`, ...headers },
  });
  return { status: response.status, json: await response.json() };
}

/** Runs a command whose words are separated by spaces. Returns its result or error. */
export async function ask(
  node: ClusterNode,
  line: string,
  headers: Record<string, string> = {},
): Promise<unknown> {
  const { json } = await post(node, "/", line.split(" "), headers);
  return json.error ?? json.result;
}

/** Writes the keys k:0, k:1 and so on. Returns them in the order of their names. */
export async function fill(node: ClusterNode, count: number): Promise<string[]> {
  const keys = Array.from({ length: count }, (_, i) => `k:${i}`);
  await post(node, "/pipeline", keys.map((key) => ["SET", key, key]));
  return keys.sort();
}

/** The keys of a SCAN, sorted. It keeps the cursor as a double, as some clients do. */
export async function scanAll(redis: Redis, between: () => unknown = () => {}): Promise<string[]> {
  const found: string[] = [];
  for (let cursor = 0;; await between()) {
    const [next, keys] = await redis.scan(cursor, { match: "k:*", count: 20 });
    found.push(...keys);
    if ((cursor = Number(next)) === 0) return found.sort();
  }
}
