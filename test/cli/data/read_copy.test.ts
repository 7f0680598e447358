import { expect, test } from "bun:test";
import { setImmediate } from "node:timers/promises";
import { copyChunks } from "../../../cli/data/read_copy.ts";
import { err, type Reply } from "../../../src/resp/reply.ts";

const CHUNK_BYTES = 10;

/** Answers as a node does: the header is a chunk of its own, and the end closes the copy. */
class CopyServer {
  readonly content: string;
  readonly #headerBytes: number;
  isClosed = false;
  failsAt = Infinity;
  #open = 0;
  mostOpen = 0;

  constructor(headerBytes: number, bytes: number) {
    this.#headerBytes = headerBytes;
    this.content = Array.from({ length: bytes }, (_, i) => String.fromCharCode(i % 251)).join("");
  }

  async call(...argv: readonly string[]): Promise<Reply> {
    const at = Number(argv[2]);
    this.mostOpen = Math.max(this.mostOpen, ++this.#open);
    await setImmediate();
    this.#open--;
    if (at >= this.failsAt) throw new Error("connection lost");
    if (this.isClosed) return err("no such backup");
    this.isClosed = at >= this.content.length;
    return this.content.slice(at, at < this.#headerBytes ? this.#headerBytes : at + CHUNK_BYTES);
  }
}

async function read(server: CopyServer, bytes = server.content.length): Promise<string> {
  return (await Array.fromAsync(copyChunks(server, "1", bytes))).join("");
}

test("a copy of any size arrives whole, and is closed", async () => {
  for (const header of [0, 3, 25]) {
    for (const bytes of [1, 10, 11, 20, 21, 500, 505]) {
      const server = new CopyServer(header, header + bytes);
      expect([await read(server), server.isClosed]).toEqual([server.content, true]);
    }
  }
});

test("a bounded number of chunks share a round trip", async () => {
  const server = new CopyServer(3, 5000);
  await read(server);
  expect(server.mostOpen).toBeWithin(4, 129);
});

test("a wrong size or a lost connection is one error", async () => {
  for (const bytes of [5, 493, 499, 501, 900]) {
    await expect(read(new CopyServer(3, 500), bytes)).rejects.toThrow("incomplete copy");
  }
  const server = Object.assign(new CopyServer(3, 500), { failsAt: 100 });
  await expect(read(server)).rejects.toThrow("connection lost");
});
