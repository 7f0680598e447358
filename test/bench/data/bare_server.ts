import { fsyncSync, openSync, writeSync } from "node:fs";
import { join } from "node:path";
import { type ClientSocket, createStreamServer } from "../../../src/listeners/stream_server.ts";

/*
 * The least that a durable server must do in this runtime: it reads requests, writes a turn's
 * to a file with one fsync, and answers. It keeps no data, and only counts the lines of a request.
 * So all requests of a connection must have as many words as its first one.
 *
 * bun bare_server.ts PORT DIRECTORY
 */

const [port, directory] = process.argv.slice(2);
const LF = 10;
/** The file is written again from its start, as the -wal file of the log is. */
const FILE_BYTES = 16 * 1024 * 1024;
const file = openSync(join(directory, "requests"), "w");
const VALUE = `$64\r\n${"x".repeat(64)}\r\n`;

const batch = new Uint8Array(FILE_BYTES);
let batchBytes = 0;
let fileAt = 0;
let replies: (readonly [ClientSocket, string])[] = [];
let isScheduled = false;

function write(): void {
  if (fileAt + batchBytes > FILE_BYTES) fileAt = 0;
  fileAt += writeSync(file, batch, 0, batchBytes, fileAt);
  batchBytes = 0;
}

function endTurn(): void {
  isScheduled = false;
  write();
  fsyncSync(file);
  for (const [socket, text] of replies) socket.write(text, "latin1");
  replies = [];
}

function accept(socket: ClientSocket): void {
  let name: string | undefined;
  let linesPerRequest = 0;
  let lines = 0;
  socket.on("error", () => socket.destroy());
  socket.on("end", () => socket.end());
  socket.on("data", (chunk) => {
    if (name === undefined) {
      const [count, , first] = chunk.toString("latin1", 0, 32).split("\r\n");
      [name, linesPerRequest] = [first, 1 + 2 * Number(count.slice(1))];
    }
    for (let at = chunk.indexOf(LF); at >= 0; at = chunk.indexOf(LF, at + 1)) lines++;
    const text = (name === "GET" ? VALUE : "+OK\r\n").repeat(Math.floor(lines / linesPerRequest));
    lines %= linesPerRequest;
    if (name !== "SET") return socket.write(text, "latin1");
    if (batchBytes + chunk.length > batch.length) write();
    batch.set(chunk, batchBytes);
    batchBytes += chunk.length;
    if (text !== "") replies.push([socket, text]);
    if (!isScheduled) setImmediate(endTurn);
    isScheduled = true;
  });
}

createStreamServer(accept, undefined)
  .listen({ host: "127.0.0.1", port: Number(port) }, () => console.log("listening"));
