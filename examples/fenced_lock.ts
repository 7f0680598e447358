// A lock whose holders get increasing tokens. A failover never gives out a token twice.
import { randomUUID } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { connect, stopSignal } from "./connect.ts";

const LEASE_MS = 5000;
// The first line makes it safe to repeat the script after a lost reply.
const ACQUIRE = `
  if redis.call("GET", KEYS[1]) == ARGV[1] then return tonumber(redis.call("GET", KEYS[2])) end
  if redis.call("SET", KEYS[1], ARGV[1], "NX", "PX", ARGV[2]) then
    return redis.call("INCR", KEYS[2])
  end`;
const RELEASE = `if redis.call("GET", KEYS[1]) == ARGV[1] then redis.call("DEL", KEYS[1]) end`;

const redis = connect();
const stop = stopSignal();
while (!stop.aborted) {
  const owner = randomUUID();
  const token = await redis.eval(ACQUIRE, 2, "report:lock", "report:token", owner, LEASE_MS);
  if (token !== null) {
    // Send the token with each write to the protected resource, which refuses lower ones:
    //   UPDATE reports SET body = $1, token = $2 WHERE id = $3 AND token <= $2
    console.log(`holding the lock with token ${token}`);
    await redis.eval(RELEASE, 1, "report:lock", owner);
  }
  await sleep(Math.random() * 50);
}
await redis.quit();
