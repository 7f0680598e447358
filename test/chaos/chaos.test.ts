import { afterAll, expect, test } from "bun:test";
import { CheckClients } from "../../cli/check/clients.ts";
import { Endpoint } from "../../cli/check/endpoint.ts";
import {
  cleanupAll,
  DEFAULT_RUNTIME,
  freePort,
  launch,
  type Launched,
  until,
} from "../system/harness.ts";
import { Disks } from "./disks.ts";
import { runChaos } from "./chaos.ts";
import { KINDS } from "./faults.ts";
import { testWhere } from "../machine.ts";

afterAll(cleanupAll);

const log = (text: string): void => console.log(`chaos: ${text}`);

/** Without loop devices, a run would leave out the power losses. */
const testWithPowerLoss = testWhere(canLosePower(), "the permission to mount loop devices");

function canLosePower(): boolean {
  const disks = new Disks(log);
  const result = disks.make().canLosePower;
  disks.close();
  return result;
}

testWithPowerLoss(
  "nodes cut off, without power and without free space: the history is linearizable",
  async () => {
    const faults = [
      ...KINDS["partitions"],
      ...KINDS["power losses"],
      "disk_full",
      "kill_two",
    ] as const;
    const options = { nodes: 3, durationMs: 10_000, seed: 20260102, faults, isWhole: true, log };
    const result = await runChaos({ ...options, runtimes: [DEFAULT_RUNTIME, "deno"] });
    expect(result.counts.reads + result.counts.writes).toBeGreaterThan(50);
  },
  300_000,
);

test(
  "memory durability: partitions by proxies and the crash of a minority lose nothing",
  async () => {
    const faults = [...KINDS["partitions"], "kill", "power"] as const;
    const options = { nodes: 3, durationMs: 10_000, seed: 20260104, faults, isWhole: true, log };
    const result = await runChaos({
      ...options,
      durability: "memory",
      useProxies: true,
      runtimes: [DEFAULT_RUNTIME],
    });
    expect(result.counts.writes).toBeGreaterThan(20);
  },
  300_000,
);

testWithPowerLoss(
  "a power loss shows what kill -9 does not: redis-server without fsync",
  async () => {
    const disks = new Disks(log);
    const disk = disks.make();
    const port = await freePort();
    const words = ["redis-server", "--port", `${port}`, "--dir", disk.data, "--save", ""];
    words.push("--appendonly", "yes", "--appendfsync", "no");
    const start = async (): Promise<Launched> => {
      const redis = launch(words, disk.data, {});
      await redis.waitFor(/Ready to accept connections/);
      return redis;
    };
    let redis = await start();
    const endpoint = new Endpoint({ host: "127.0.0.1", port });
    const clients = new CheckClients({
      endpoints: () => [endpoint],
      clients: 4,
      depth: 1,
      seed: 3,
      prefix: "",
      lists: true,
      timeoutMs: 3000,
    });
    clients.start();
    const { recorder } = clients;
    await until(() => recorder.counts.writes > 300, "some writes");
    await redis.server.kill9();
    redis = await start();
    const before = recorder.counts.writes;
    await until(() => recorder.counts.writes > before + 300, "more writes");
    expect(recorder.check().kind).toBe("linearizable");
    disk.cutPower();
    await redis.server.kill9();
    disk.restorePower();
    redis = await start();
    await clients.stop();
    expect(await clients.readAll()).toBe(0);
    expect(recorder.check().kind).toBe("violation");
    await clients.close();
    await redis.server.kill9();
    disks.close();
  },
  300_000,
);
