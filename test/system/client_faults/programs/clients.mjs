// Runs the JavaScript client that the argument names, with the settings of the manual.
import process from "node:process";
import { setTimeout as sleep } from "node:timers/promises";

const { HOSTS, PROXY, PASSWORD: password, NAME: key } = process.env;
const hosts = HOSTS.split(" ");
const report = (error) => console.log(`error ${error?.message}`);
const failed = (error) => console.log(`failed ${error?.message}`);
const done = (startMs) => console.log(`done ${startMs}`);

/** Calls `send` with the time, three times a second. */
async function repeat(send) {
  for (;; await sleep(300)) await send(`${Date.now()}`).catch(failed);
}

const write = (client) => repeat((now) => client.set(key, now).then(() => done(now)));

const timeouts = { connectTimeout: 1000, socketTimeout: 3000 };
const ioredisOptions = PROXY ? { host: "127.0.0.1", port: Number(PROXY), password, ...timeouts } : {
  name: "mymaster",
  sentinels: hosts.map((host) => ({ host, port: 6379 })),
  password,
  sentinelPassword: password,
  sentinelCommandTimeout: 1500,
  ...timeouts,
};

async function ioredis() {
  const { Redis } = await import("ioredis");
  return new Redis(ioredisOptions).on("error", report);
}

const CLIENTS = {
  async ioredis() {
    await write(await ioredis());
  },
  async "ioredis-listeners"() {
    const [sender, popper, subscriber] = [await ioredis(), await ioredis(), await ioredis()];
    await subscriber.subscribe(key);
    subscriber.on("message", (_, time) => sender.lpush(key, time).catch(failed));
    repeat((now) => sender.publish(key, now));
    setInterval(() => subscriber.ping().catch(report), 1000);
    for (;;) await popper.brpop(key, 2).then((popped) => popped && done(popped[1]), failed);
  },
  async "ioredis-cluster"() {
    const { Cluster } = await import("ioredis");
    const nodes = hosts.map((host) => ({ host, port: 6379 }));
    await write(
      new Cluster(nodes, { redisOptions: { password, ...timeouts } }).on("error", report),
    );
  },
  async "node-redis"() {
    const { createSentinel } = await import("redis");
    const options = {
      password,
      socket: { connectTimeout: 1000, socketTimeout: 1500 },
      pingInterval: 500,
    };
    const client = createSentinel({
      name: "mymaster",
      sentinelRootNodes: hosts.map((host) => ({ host, port: 6379 })),
      nodeClientOptions: options,
      sentinelClientOptions: options,
    });
    await write(await client.on("error", report).connect());
  },
  async bullmq() {
    const { Queue, Worker } = await import("bullmq");
    const connection = { ...ioredisOptions, maxRetriesPerRequest: null };
    new Worker(key, (job) => done(job.data), { connection, maxStalledCount: 10, drainDelay: 2 })
      .on("error", report);
    const queue = new Queue(key, { connection }).on("error", report);
    await repeat((now) => queue.add("job", now, { jobId: `at-${now}` }));
  },
  async glide() {
    const { GlideClient } = await import("@valkey/valkey-glide");
    const addresses = [{ host: "127.0.0.1", port: Number(PROXY) }];
    await write(await GlideClient.createClient({ addresses, credentials: { password } }));
  },
};

await CLIENTS[process.argv[2]]();
