import { fsyncSync, openSync, writeSync } from "node:fs";
import { noConnectionLimits } from "../../../src/listeners/connection_limit.ts";
import { join } from "node:path";
import { openClientPort } from "../../../src/listeners/client_port.ts";
import type { StreamSocket } from "../../../src/sockets/types.ts";
import { openLogConnection } from "../../../src/storage/log/database.ts";
import { loadSqlite } from "../../../src/storage/sqlite/load.ts";

/*
 * The least that a durable server must do in this runtime: it reads requests, writes a turn's
 * to a file with one fsync, and answers. It keeps no data, and only counts the lines of a request.
 * So all requests of a connection must have as many words as its first one.
 *
 * bun bare_server.ts PORT DIRECTORY file|sqlite
 *
 * With `sqlite`, a turn's requests are a row of a database with the settings of log.db.
 */

const [port, directory, medium] = process.argv.slice(2);
const LF = 10;
/** The file is written again from its start, as the -wal file of the log is. */
const FILE_BYTES = 16 * 1024 * 1024;
/** What the -wal file takes between two checkpoints. */
const WAL_BYTES = 4 * 1024 * 1024;
const path = join(directory, "requests");
const store = medium === "sqlite" ? await openRows() : openFile();
const VALUE = `$64\r\n${"x".repeat(64)}\r\n`;

const batch = new Uint8Array(FILE_BYTES);
let batchBytes = 0;
let replies: (readonly [StreamSocket, string])[] = [];
let isScheduled = false;

function openFile(): (bytes: Uint8Array) => void {
  const file = openSync(path, "w");
  let at = 0;
  return (bytes) => {
    if (at + bytes.length > FILE_BYTES) at = 0;
    at += writeSync(file, bytes, 0, bytes.length, at);
    fsyncSync(file);
  };
}

async function openRows(): Promise<(bytes: Uint8Array) => void> {
  const database = openLogConnection(await loadSqlite(), path, true);
  database.exec("CREATE TABLE requests(end_bytes INTEGER PRIMARY KEY, data)");
  const insert = database.prepare("INSERT INTO requests VALUES (?, ?)");
  const purge = database.prepare("DELETE FROM requests WHERE end_bytes < ?");
  const checkpoint = database.prepare("PRAGMA wal_checkpoint(PASSIVE)");
  let [endBytes, walBytes] = [0, 0];
  return (bytes) => {
    insert.run(endBytes += bytes.length, bytes);
    walBytes += bytes.length + 2 * 8192;
    if (walBytes < WAL_BYTES) return;
    walBytes = 0;
    purge.run(endBytes - FILE_BYTES);
    checkpoint.get();
  };
}

function write(): void {
  if (batchBytes > 0) store(batch.subarray(0, batchBytes));
  batchBytes = 0;
}

function endTurn(): void {
  isScheduled = false;
  write();
  for (const [socket, text] of replies) socket.write(text, "latin1");
  replies = [];
}

function accept(socket: StreamSocket): void {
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

await openClientPort({ host: "127.0.0.1", port: Number(port), failed: console.error }, {
  limits: noConnectionLimits(),
  accept,
  refusal: () => "",
});
console.log("listening");
