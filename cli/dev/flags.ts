import { type FlagTable, switchFlag } from "../flags.ts";
import * as kinds from "../value_kinds.ts";
import { PORT_MAX } from "../peer_address.ts";

const DEV_NODES_MAX = 9;
const DEV_SHARDS_MAX = 16;

/** The flags of `balsa dev`. Other settings of its nodes come from environment variables. */
export const DEV_FLAGS = {
  nodes: {
    kind: kinds.integer("N", 1, DEV_NODES_MAX),
    help: "number of nodes of each shard",
    defaultText: "3, or as many as the directory holds",
    notInEnvironment: true,
  },
  shards: {
    kind: kinds.integer("N", 1, DEV_SHARDS_MAX),
    help: "number of shards",
    defaultText: "1, or as many as the directory holds",
    notInEnvironment: true,
  },
  data: {
    kind: kinds.name("DIR"),
    default: "./balsa-data-dev",
    help: "directory with a data directory for each node",
    notInEnvironment: true,
  },
  port: {
    kind: kinds.integer("PORT", 1, PORT_MAX - DEV_NODES_MAX),
    default: 6379,
    help: "RESP port of the first node; the others use the next ports",
  },
  "http-port": {
    kind: kinds.integer("PORT", 0, PORT_MAX - DEV_NODES_MAX),
    default: 8080,
    help: "HTTP port of the first node; 0 = off",
  },
  "proxy-port": {
    kind: kinds.integer("PORT", 1, PORT_MAX),
    help: "also run balsa proxy, on this RESP port",
    notInEnvironment: true,
  },
  "proxy-http-port": {
    kind: kinds.integer("PORT", 1, PORT_MAX),
    help: "HTTP port of that proxy",
    notInEnvironment: true,
  },
  password: { kind: kinds.text("TEXT"), help: "password for RESP clients", secret: true },
  "log-level": {
    kind: kinds.choice("debug", "info", "warn", "error"),
    default: "warn",
    help: "lowest level of the nodes' logs to show",
  },
  restart: switchFlag("restart nodes that have died"),
} as const satisfies FlagTable;
