import { sleep } from "../harness.ts";
import { connect, type Endpoint } from "./contents.ts";

/** Writes that show in the data if one is lost, doubled or out of order, until `isStopped`. */
export async function write(
  endpoint: Endpoint,
  writer: number,
  isStopped: () => boolean,
): Promise<number> {
  const client = await connect(endpoint);
  let count = 0;
  for (; !isStopped(); count++) {
    await client.pipeline([
      ["INCR", `counter ${writer}`],
      ["RPUSH", `list ${writer}`, String(count)],
      ["MULTI"],
      ["DECR", "balance"],
      ["INCR", `paid ${writer}`],
      ["EXEC"],
      ["SET", `key ${writer} ${count % 500}`, String(count)],
      ["SPOP", `set ${writer}`],
      ["SADD", `set ${writer}`, String(count), String(count + 1)],
    ]);
    // Unpaced, Redis gets far ahead of three nodes that share its processors.
    await sleep(2);
  }
  client.close();
  return count;
}
