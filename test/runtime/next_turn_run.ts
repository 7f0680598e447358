// Sends a byte to itself amid sliced work. Prints how many slices ran until it was read.
import { connect, createServer } from "node:net";
import process from "node:process";
import { nextTurn } from "../../src/runtime/next_turn.ts";

const SLICE_MS = 4;
const SENT_AT = 3;
let slices = 0;

const server = createServer((socket) => {
  socket.on("data", () => {
    console.log(`${slices - SENT_AT}`);
    process.exit();
  });
  setTimeout(work, 50);
}).listen(0, "127.0.0.1");
await new Promise((resolve) => server.once("listening", resolve));
const client = connect((server.address() as { port: number }).port, "127.0.0.1");

function work(): void {
  if (++slices === SENT_AT) client.write("x");
  for (const endMs = performance.now() + SLICE_MS; performance.now() < endMs;);
  nextTurn(work, SLICE_MS);
}
