// BullMQ with its default settings. The argument is "work" or "send". See ../jobs.test.ts.
import process from "node:process";
import { setTimeout } from "node:timers/promises";
import { Queue, Worker } from "bullmq";
import { Redis } from "ioredis";

// BullMQ requires this option.
const connection = new Redis(process.env.REDIS_URL, { maxRetriesPerRequest: null });

if (process.argv[2] === "work") {
  new Worker("jobs", ({ data }) => connection.rpush("done:BullMQ", data.number), { connection });
} else {
  const queue = new Queue("jobs", { connection });
  let sent = 0;
  while (!await connection.exists("stop")) {
    await queue.add("job", { number: sent++ });
    await setTimeout(200);
  }
  console.log(`sent ${sent}`);
  await queue.close();
  await connection.quit();
}
