import { sleep } from "../../system/harness.ts";
import { RespClient, RespError } from "../../system/resp_client.ts";

// bun small_writer.ts PORT: sends small SETs, one after another, until its input ends. It is a
// process of its own, so that the times have nothing of what a flood costs its sender. Prints a line
// when it has begun, and then the times and the errors as JSON.

const EACH_MS = 5;

const times: number[] = [];
const errors = new Set<string>();
let isStopped = false;
process.stdin.on("end", () => isStopped = true).resume();

const client = await RespClient.open(Number(process.argv[2]));
console.log("begun");
for (let n = 0; !isStopped; n++) {
  const startMs = performance.now();
  const reply = await client.command("SET", `small:${n % 100}`, "value");
  times.push(performance.now() - startMs);
  if (reply instanceof RespError) errors.add(reply.text);
  await sleep(EACH_MS);
}
client.close();
console.log(JSON.stringify({ times, errors: [...errors] }));
