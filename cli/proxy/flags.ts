import * as v from "valibot";
import * as kinds from "../value_kinds.ts";
import { MAXCLIENTS_DEFAULT } from "../../src/constants.ts";
import { PROXY_DEFAULTS } from "../../src/proxy/start.ts";
import type { FlagTable } from "../flag.ts";
import { TLS_FLAGS } from "../client/tls_flags.ts";

/** The variables of these names are meant for a node. */
const own = { notInEnvironment: true };

/** The flags of `balsa proxy`. */
export const PROXY_FLAGS = {
  nodes: {
    ...own,
    kind: kinds.addresses("HOST:PORT[,…]|dns:NAME", 6379, "dns:"),
    help: "RESP addresses of nodes; the other members are learned from them",
  },
  host: {
    ...own,
    kind: kinds.name("HOST"),
    default: PROXY_DEFAULTS.host,
    help: "address to listen on",
  },
  port: {
    ...own,
    kind: kinds.port(),
    defaultText: "6379, or none with --unixsocket",
    help: "RESP port; 0 = any free port, or none with --unixsocket",
  },
  unixsocket: { ...own, kind: kinds.name("PATH"), help: "Unix socket for RESP clients" },
  unixsocketperm: {
    ...own,
    kind: {
      ...kinds.text("MODE"),
      schema: v.pipe(v.string(), v.regex(/^0?[0-7]{1,3}$/, "must be octal, such as 660")),
    },
    default: "0",
    defaultText: "by the umask",
    help: "permissions of the Unix socket",
  },
  "http-port": {
    ...own,
    kind: kinds.portOrAuto(),
    default: 0,
    help: "port for HTTP clients, /health and /metrics; 0 = off, auto = any free port",
  },
  "request-timeout": {
    ...own,
    kind: kinds.duration(100),
    default: PROXY_DEFAULTS.requestTimeoutMs,
    defaultText: "10s",
    help: "how long a command waits while no node serves, up to 60s",
  },
  "close-subscribers": {
    ...own,
    kind: kinds.toggle(),
    default: false,
    help: "close a subscriber that may have missed messages, instead of moving it",
  },
  maxclients: {
    ...own,
    kind: kinds.integer("N", 1, 1_000_000),
    default: MAXCLIENTS_DEFAULT,
    help: "maximum number of clients",
  },
  "buffer-mb": {
    ...own,
    kind: kinds.integer("N", 1, 1_000_000),
    defaultText: "a quarter of the memory, up to 1024",
    help: "memory for unanswered requests and unread replies",
  },
  tls: { ...TLS_FLAGS.tls, help: "connect to the nodes with TLS" },
  cacert: TLS_FLAGS.cacert,
  cert: TLS_FLAGS.cert,
  key: TLS_FLAGS.key,
  "log-level": {
    kind: kinds.choice("debug", "info", "warn", "error", "none"),
    default: "info",
    help: "lowest level to log",
    ...own,
  },
  "log-format": { kind: kinds.choice("text", "json"), default: "text", help: "log format", ...own },
} as const satisfies FlagTable;
