import type { describe } from "bun:test";
import type { RdbTarget } from "../../../src/commands/rdb/value.ts";
import { describeWith, describeWithServer, serverPath } from "../../machine.ts";
import { type Server, startRedis } from "../harness.ts";
import { AT_ONCE } from "./contents.ts";

/** A real server that follows Balsa, is followed, or loads its files. */
export interface Peer {
  readonly name: RdbTarget;
  /** Skips its tests if the server is not installed. */
  readonly describe: typeof describe;
  readonly start: (args?: readonly string[]) => Promise<Server>;
}

function peer(name: RdbTarget, describeIt: typeof describe, program: string): Peer {
  return {
    name,
    describe: describeIt,
    start: (args = []) => startRedis([...AT_ONCE, ...args], program),
  };
}

export const REDIS_7 = peer("redis-7.0", describeWith("redis-server"), "redis-server");
export const REDIS_8 = peer("redis-8.8", describeWithServer("REDIS8"), serverPath("REDIS8"));
export const VALKEY = peer("valkey-9.1", describeWithServer("VALKEY"), serverPath("VALKEY"));
export const PEERS = [REDIS_7, REDIS_8, VALKEY];
