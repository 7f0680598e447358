import { CLI_FLAGS } from "../client/flags.ts";
import { TLS_FLAGS } from "../client/tls_flags.ts";
import { SERVER_FLAGS } from "../data/flags.ts";
import type { FlagTable } from "../flag.ts";
import * as kinds from "../value_kinds.ts";

const own = { notInEnvironment: true };

/** The flags of `balsa check`. */
export const CHECK_FLAGS = {
  addr: {
    ...own,
    kind: kinds.addresses("HOST:PORT[,…]", 6379),
    default: ["127.0.0.1:6379"],
    help: "RESP addresses of the store, ideally of every node",
  },
  seconds: {
    ...own,
    kind: kinds.integer("N", 1, 86_400),
    default: 10,
    help: "duration of the check",
  },
  clients: {
    ...own,
    kind: kinds.integer("N", 1, 1000),
    default: 12,
    help: "number of concurrent clients",
  },
  timeout: {
    ...own,
    kind: kinds.duration(10),
    default: 3000,
    defaultText: "3s",
    help: "reply timeout, after which the outcome is unknown",
  },
  seed: {
    ...own,
    kind: kinds.integer("N", 0, 2 ** 32 - 1),
    defaultText: "random",
    help: "seed for the generated commands",
  },
  durability: {
    ...own,
    kind: kinds.choice("disk", "memory"),
    defaultText: "that of the store",
    help: "durability level of the writes (Balsa only)",
  },
  socket: { ...CLI_FLAGS.socket, help: "Unix socket, instead of --addr" },
  uri: SERVER_FLAGS.uri,
  password: CLI_FLAGS.password,
  user: CLI_FLAGS.user,
  config: CLI_FLAGS.config,
  ...TLS_FLAGS,
  json: { ...own, kind: kinds.toggle(), default: false, help: "print JSON" },
} as const satisfies FlagTable;
