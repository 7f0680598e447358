import { Queue, Worker } from "bullmq";
import { sleep } from "../../system/harness.ts";
import { orThrow } from "../../system/cluster/cluster.ts";
import { RespClient } from "../../system/resp_client.ts";
import { type CommandLoad, LOADS, send, type Sending } from "../data/loads.ts";
import {
  type Deployment,
  inTurns,
  type Pair,
  processorSeconds,
  writtenBytes,
} from "./deployments.ts";

/** How long to measure. */
export interface Effort {
  readonly rounds: number;
  /** A factor for all durations. */
  readonly scale: number;
}

/** The clients of a load. */
export interface Clients extends Omit<Sending, "requests"> {
  /** The number of further clients, which send SETs meanwhile. */
  readonly writers?: number;
}

const ROUND_S = 0.5;
const JOBS = 1500;
const JOB_CONCURRENCY = 10;
const IDLE_S = 50;
/** At ten a second, these take longer than changes stay unflushed. */
const LIGHT_WRITES = 320;

/** Returns requests a second, their p99 in ms, and the processor time of one in µs. */
export async function measureRate(
  both: Pair<Deployment>,
  { words }: CommandLoad,
  clients: Clients,
  { rounds, scale }: Effort,
): Promise<Pair<number>[]> {
  const requestsMin = 5 * clients.clients * clients.pipeline;
  const counts = [requestsMin, requestsMin];
  const run = async (side: number): Promise<number[]> => {
    const [port, requests] = [await both[side].port(), counts[side]];
    const before = processorSeconds(both[side]);
    const { requestsPerSecond, p99Ms } = await besideWriters(
      port,
      clients.writers ?? 0,
      () => send(port, { words }, { ...clients, requests }),
    );
    // redis-benchmark counts whole milliseconds, so a very short run has no rate.
    const isTimed = requestsPerSecond > 0 && Number.isFinite(requestsPerSecond);
    const rate = isTimed ? requestsPerSecond : 1000 * requests;
    counts[side] = Math.max(requestsMin, Math.round(rate * ROUND_S * scale));
    return [rate, p99Ms, (processorSeconds(both[side]) - before) / requests * 1e6];
  };
  // Two runs find the number of requests for a round, and the third one warms up.
  await inTurns(3, run);
  return await inTurns(rounds, run);
}

async function besideWriters<T>(port: number, clients: number, run: () => Promise<T>): Promise<T> {
  if (clients === 0) return await run();
  const options = ["-p", port, "-c", clients, "-r", 100_000, "-l"].map(String);
  const writers = Bun.spawn(["redis-benchmark", ...options, ...LOADS.SET.words!], {
    stdout: "ignore",
  });
  try {
    await sleep(100);
    const result = await run();
    if (writers.exitCode !== null) throw new Error("The writers ended before the measurement");
    return result;
  } finally {
    writers.kill();
    await writers.exited;
  }
}

/** Returns jobs a second and the processor time of one in µs. A client adds them one at a time. */
export async function measureJobs(deployment: Deployment, { scale }: Effort): Promise<number[]> {
  const jobs = Math.round(JOBS * scale);
  const connection = { host: "127.0.0.1", port: await deployment.port() };
  const queue = new Queue("jobs", { connection });
  const worker = new Worker("jobs", () => Promise.resolve(), {
    connection,
    concurrency: JOB_CONCURRENCY,
  });
  await Promise.all([queue.waitUntilReady(), worker.waitUntilReady()]);
  const done = new Promise<void>((resolve, reject) => {
    let left = jobs;
    worker.on("completed", () => --left === 0 && resolve()).on("error", reject);
  });
  const [startMs, before] = [performance.now(), processorSeconds(deployment)];
  for (let id = 0; id < jobs; id++) await queue.add("job", { id }, { removeOnComplete: true });
  await done;
  const rate = jobs / (performance.now() - startMs) * 1000;
  const cpuUs = (processorSeconds(deployment) - before) / jobs * 1e6;
  await Promise.all([worker.close(), queue.close()]);
  return [rate, cpuUs];
}

/** Returns a process's share of a core without clients, in percent. */
export async function measureIdle(deployment: Deployment, { scale }: Effort): Promise<number> {
  const seconds = IDLE_S * scale;
  // The work that follows a start is not counted.
  await sleep(seconds * 1000);
  const before = processorSeconds(deployment);
  await sleep(seconds * 1000);
  return (processorSeconds(deployment) - before) / seconds / deployment.pids.length * 100;
}

/** Returns the kilobytes that a process writes to the disk for each of ten SETs a second. */
export async function measureLightLoad(deployment: Deployment, { scale }: Effort): Promise<number> {
  const writes = Math.round(LIGHT_WRITES * scale);
  const client = await RespClient.open(await deployment.port());
  const before = writtenBytes(deployment);
  for (let id = 0; id < writes; id++) {
    const [reply] = await Promise.all([
      client.command("SET", `session:${id}`, "value", "EX", "3600"),
      sleep(100),
    ]);
    orThrow(reply);
  }
  client.close();
  return (writtenBytes(deployment) - before) / writes / deployment.pids.length / 1000;
}
