import { afterAll, beforeAll, beforeEach } from "bun:test";
import { cleanupAll, type Server, startBalsa } from "../harness.ts";
import { type Decoded, RespClient, textOf } from "../resp_client.ts";

/** A node that is emptied before each test. */
export interface OneNode {
  server: Server;
  client: RespClient;
  /** Sends the words of a line, and then further arguments. An error is returned as its text. */
  run(line: string, ...more: string[]): Promise<Decoded>;
  /** The sorted keys that match a query of the index `idx`, or the error. */
  matches(query: string, ...options: string[]): Promise<Decoded>;
}

/** Starts a node for the tests of the calling file. */
export function oneNode(): OneNode {
  const node = {
    run: async (line, ...more) => textOf(await node.client.command(...line.split(" "), ...more)),
    async matches(query, ...options) {
      const reply = await node.run("FT.SEARCH idx", query, "NOCONTENT", ...options);
      return Array.isArray(reply) ? reply.slice(1).sort().join(" ") : reply;
    },
  } as OneNode;
  beforeAll(async () => {
    node.server = await startBalsa();
    node.client = await RespClient.open(node.server.port);
  });
  beforeEach(() => node.run("FLUSHALL"));
  afterAll(cleanupAll);
  return node;
}
