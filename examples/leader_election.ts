// One of several processes leads. It keeps its lease when Balsa's own leader fails.
import process from "node:process";
import { setTimeout as sleep } from "node:timers/promises";
import { Mutex } from "redis-semaphore";
import { connect, stopSignal } from "./connect.ts";

const LEASE_MS = Number(process.env.LEASE_MS ?? 10_000);

const redis = connect();
const stop = stopSignal();
const mutex = new Mutex(redis, "scheduler", {
  lockTimeout: LEASE_MS,
  refreshInterval: 500,
  acquireAttemptsLimit: 1,
  onLockLost: () => console.log("lost the lease"),
});
while (!stop.aborted) {
  const isLeader = mutex.isAcquired || await mutex.tryAcquire();
  console.log(isLeader ? "leading" : "standing by");
  await sleep(500);
}
await mutex.release();
await redis.quit();
