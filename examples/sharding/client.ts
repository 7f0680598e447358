// Writes keys through nutcracker, which spreads them over several Balsa clusters.
import process from "node:process";
import { setTimeout as sleep } from "node:timers/promises";
import { Redis } from "ioredis";

// nutcracker knows none of HELLO, INFO and CLIENT.
const options = { protocol: 2, enableReadyCheck: false, disableClientInfo: true } as const;
const redis = new Redis(process.env.PROXY ?? "127.0.0.1:7000", options);
redis.on("error", (error) => console.error(`reconnecting: ${error.message}`));

for (let user = 1;; await sleep(20)) {
  try {
    await redis.set(`user:${user}`, user);
    console.log(`stored user:${user++}`);
  } catch (error) {
    // The proxy fails the requests in progress when a node dies. SET is safe to repeat.
    console.error(`repeating: ${(error as Error).message}`);
  }
}
