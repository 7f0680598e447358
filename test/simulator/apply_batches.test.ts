import { afterAll, beforeAll, expect, test } from "bun:test";
import { DistantCluster, TRIP_MS } from "./distant_cluster.ts";

const cluster = new DistantCluster(1);
beforeAll(async () => {
  await cluster.start();
  await cluster.pause(10_000);
});
afterAll(() => cluster.close());

/** Writes at this interval. Returns the longest that a follower left an entry unapplied. */
async function delayMs(cluster: DistantCluster, intervalMs: number): Promise<number> {
  const [writer, { raft }] = [cluster.connect("leader"), cluster.groupOf("follower")];
  const before = raft.status().applied;
  let [longestMs, sinceMs] = [0, 0];
  for (let ms = 0; ms < 4 * TRIP_MS; ms++) {
    if (ms < TRIP_MS && ms % intervalMs === 0) writer.write("INCR n\r\n");
    await cluster.pause(1);
    const { applied, commit, persistedIndex } = raft.status();
    if (applied >= Math.min(commit, persistedIndex)) sinceMs = ms;
    longestMs = Math.max(longestMs, ms - sinceMs);
  }
  expect(raft.status().applied).toBeGreaterThan(before);
  expect(raft.status().applied).toBe(cluster.groupOf("leader").raft.status().lastIndex);
  return longestMs;
}

test("a follower applies in batches only while entries are frequent and it has no client", async () => {
  expect(await delayMs(cluster, 1)).toBeGreaterThan(10);
  expect(await delayMs(cluster, 30)).toBeLessThan(3);
  const client = cluster.connect("follower");
  expect(await delayMs(cluster, 1)).toBeLessThan(3);
  // As a client of HTTP, which may return.
  client.write("GET n\r\nQUIT\r\n");
  await cluster.pause(3 * TRIP_MS);
  client.destroy();
  expect(await delayMs(cluster, 1)).toBeLessThan(3);
  await cluster.pause(10_000);
  expect(await delayMs(cluster, 1)).toBeGreaterThan(10);
});

test("a follower does not pause between the parts of a backlog", async () => {
  const narrow = new DistantCluster(1);
  try {
    // Raft then hands out committed entries one at a time.
    await narrow.start(undefined, { raft: { appendBytesMax: 1, inflightMax: 64 } });
    await narrow.pause(10_000);
    expect(await delayMs(narrow, 1)).toBeLessThan(30);
  } finally {
    narrow.close();
  }
});
