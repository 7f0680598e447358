// A BullMQ queue that loses no accepted job in a failover. A job may run more than once.
import { randomUUID } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { Queue, Worker } from "bullmq";
import { connect, stopSignal } from "./connect.ts";

const connection = connect();
const stop = stopSignal();
const queue = new Queue("mail", { connection });
const worker = new Worker("mail", (job) => Promise.resolve(console.log(`sent ${job.data.mail}`)), {
  connection,
  // A job whose delivery the failover has cut off is given out again after this time.
  lockDuration: 4000,
  stalledInterval: 1000,
  maxStalledCount: 10,
});
queue.on("error", ({ message }) => console.error(message));
worker.on("error", ({ message }) => console.error(message));

for (let mail = 1; !stop.aborted; mail++) {
  // With an ID, a repeated request adds the job once.
  await queue.add("send", { mail }, { jobId: randomUUID(), removeOnComplete: 1000 });
  console.log(`accepted ${mail}`);
  await sleep(20);
}
while (await queue.getJobCountByTypes("waiting", "active") > 0) await sleep(100);
await worker.close();
await queue.close();
await connection.quit();
