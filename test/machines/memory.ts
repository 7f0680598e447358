import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { freePort, launch, scratchDirectory } from "../system/harness.ts";
import { RespClient } from "../system/resp_client.ts";
import { eventually, executable, step } from "./steps.ts";
import { guestWithUnit, MEMORY_MB, OPEN_TO_HOST } from "./unit.ts";
import { runAll } from "./workloads.ts";

const VALUE_BYTES = 16 * 1024;
const KEYS = 4 * MEMORY_MB * 2 ** 20 / VALUE_BYTES;
const BATCH_KEYS = 64;
const SAMPLES = 256;
/** Four times the node's cache. */
const ADDED_KEYS = KEYS / 16;
const NOISE = randomBytes(VALUE_BYTES + KEYS + ADDED_KEYS).toString("latin1");

/** A value that differs for each key, and cannot be compressed. */
function valueOf(key: number): string {
  return NOISE.slice(key, key + VALUE_BYTES);
}

/** Four times more data than the guest has memory, without swap. */
export async function memory(): Promise<void> {
  const guest = await guestWithUnit(OPEN_TO_HOST, await filledDirectory());
  const readSamples = async (count: number) => {
    await eventually(() => runAll(guest.port, [["DBSIZE"]]), [count]);
    const keys = Array.from({ length: SAMPLES }, (_, at) => at * count / SAMPLES + at % BATCH_KEYS);
    const values = await runAll(guest.port, keys.map((key) => ["GET", `${key}`]));
    assert.deepEqual(keys.filter((key, at) => values[at] !== valueOf(key)), []);
  };

  await step(`samples of ${4 * MEMORY_MB} MB are read`, () => readSamples(KEYS));
  await step("more keys are written", () => write(guest.port, KEYS, KEYS + ADDED_KEYS));
  await step("the node never restarted, and the kernel killed no process", async () => {
    const script = "systemctl show -P NRestarts balsa; dmesg | sed -n '/Out of memory/p'";
    assert.equal(await guest.sh(script), "0");
  });
  await step("samples are read after kill -9", async () => {
    await guest.sh("kill -9 $(systemctl show -P MainPID balsa)");
    await readSamples(KEYS + ADDED_KEYS);
  });
}

/** The host writes most of the data, as the emulator is slow. */
async function filledDirectory(): Promise<string> {
  const [data, port] = [scratchDirectory(), await freePort()];
  const flags = ["--data", data, "--port", `${port}`, "--http-port", "0", "--peer-port", "0"];
  const node = launch([executable("x64"), "serve", ...flags], data, {});
  await node.waitFor(/ready to accept connections/);
  await write(port, 0, KEYS);
  assert.equal((await node.server.stop()).code, 0);
  return data;
}

async function write(port: number, from: number, end: number): Promise<void> {
  const client = await RespClient.open(port);
  for (let first = from; first < end; first += BATCH_KEYS) {
    const keys = Array.from({ length: BATCH_KEYS }, (_, at) => first + at);
    const replies = await client.pipeline(keys.map((key) => ["SET", `${key}`, valueOf(key)]));
    assert.deepEqual(replies.filter((reply) => reply !== "OK"), []);
  }
  client.close();
}
