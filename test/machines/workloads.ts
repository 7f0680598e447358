// Commands whose results the parts compare between machines.
import assert from "node:assert/strict";
import { type Decoded, RespClient, RespError } from "../system/resp_client.ts";
import { bunServerVariables } from "../../src/runtime/start_settings.ts";

/** Not a multiple of 8, so that the kernels' last loop runs. */
const DIMENSIONS = 37;
const VECTORS = 60;
const METRICS = ["L2", "IP", "COSINE"];
const QUANTIZATIONS = ["NOQUANT", "Q8", "BIN"];

/** Runs commands on one connection. Throws at the first error reply. */
export async function runAll(port: number, commands: readonly string[][]): Promise<Decoded[]> {
  const client = await RespClient.open(port);
  try {
    const replies = await client.pipeline(commands);
    const at = replies.findIndex((reply) => reply instanceof RespError);
    assert(at < 0, `${commands[at]?.[0]} failed: ${JSON.stringify(replies[at])}`);
    return replies;
  } finally {
    client.close();
  }
}

/** A vector as FLOAT32, with components of different magnitudes: their sum depends on its order. */
function vector(seed: number): string {
  const components = Float32Array.from(
    { length: DIMENSIONS },
    (_, at) => Math.sin(seed * 101 + at * 7) * 3 ** (at % 7),
  );
  return Buffer.from(components.buffer).toString("latin1");
}

/** Writes vectors to each of `writers`, and asserts that all `readers` return the same results. */
export async function expectSameVectorResults(
  writers: readonly number[],
  readers: readonly number[],
): Promise<void> {
  const writes = METRICS.map((metric) =>
    (`FT.CREATE ${metric} PREFIX 1 vector: SCHEMA v VECTOR FLAT 6 TYPE FLOAT32 DIM ${DIMENSIONS} ` +
      `DISTANCE_METRIC ${metric}`).split(" ")
  );
  for (let i = 1; i <= VECTORS; i++) {
    writes.push(["HSET", `vector:${i}`, "v", vector(i)]);
    for (const kind of QUANTIZATIONS) writes.push(["VADD", kind, "FP32", vector(i), `${i}`, kind]);
  }
  for (const port of writers) await runAll(port, writes);

  const knn = ["*=>[KNN 10 @v $q AS d]", "SORTBY", "d", "RETURN", "1", "d", "DIALECT", "2"];
  const reads = [
    ...QUANTIZATIONS.map((kind) => ["VSIM", kind, "FP32", vector(0), "WITHSCORES", "COUNT", "10"]),
    ...METRICS.map((metric) => ["FT.SEARCH", metric, ...knn, "PARAMS", "2", "q", vector(0)]),
  ];
  const [first, ...others] = await Promise.all(readers.map((port) => runAll(port, reads)));
  assert.deepEqual(first.map((reply) => (reply as Decoded[]).length), [20, 20, 20, 21, 21, 21]);
  for (const other of others) assert.deepEqual(other, first);
}

/** With these variables, a node does not replace its process, which would leave the emulator. */
export const UNREPLACED = bunServerVariables();
