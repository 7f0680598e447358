import * as v from "valibot";
import * as kinds from "../value_kinds.ts";
import { MAXCLIENTS_DEFAULT } from "../../src/constants.ts";
import { PROXY_DEFAULTS } from "../../src/proxy/start.ts";
import type { FlagTable } from "../flag.ts";
import { parseConsistency } from "../../src/commands/levels.ts";
import { SERVE_FLAGS } from "../serve/flags.ts";
import { TLS_FLAGS } from "../client/tls_flags.ts";

/** The flags of `balsa proxy`. */
export const PROXY_FLAGS = {
  nodes: {
    kind: kinds.addresses("HOST:PORT[,…]|dns:NAME", 6379, "dns:"),
    help: "RESP addresses of nodes; the other members are learned from them",
  },
  route: {
    kind: kinds.choice("leader", "nearest"),
    default: PROXY_DEFAULTS.route,
    help: "node to use; nearest also takes read replicas",
  },
  consistency: {
    kind: {
      ...kinds.text("LEVEL"),
      schema: v.pipe(
        v.string(),
        v.check(
          (text) => parseConsistency(text) !== undefined,
          'must be linearizable, lease, stale, or a maximum age such as "stale 500ms"',
        ),
      ),
    },
    defaultText: "that of the cluster or tenant",
    help: "consistency level of clients that choose none",
  },
  host: SERVE_FLAGS.host,
  port: {
    kind: kinds.port(),
    defaultText: "6379, or none with --unixsocket",
    help: "RESP port; 0 = any free port, or none with --unixsocket",
  },
  unixsocket: { kind: kinds.name("PATH"), help: "Unix socket for RESP clients" },
  unixsocketperm: {
    kind: {
      ...kinds.text("MODE"),
      schema: v.pipe(v.string(), v.regex(/^0?[0-7]{1,3}$/, "must be octal, such as 660")),
    },
    default: "0",
    defaultText: "by the umask",
    help: "permissions of the Unix socket",
  },
  "http-port": {
    kind: kinds.portOrAuto(),
    default: 0,
    help: "port for HTTP clients, /health and /metrics; 0 = off, auto = any free port",
  },
  "request-timeout": {
    kind: kinds.duration(100),
    default: PROXY_DEFAULTS.requestTimeoutMs,
    defaultText: "10s",
    help: "how long a command waits while no node serves, up to 60s",
  },
  drain: {
    ...SERVE_FLAGS.drain,
    help: "after SIGTERM, fail /ready but serve clients for up to this long",
  },
  "close-subscribers": {
    kind: kinds.toggle(),
    default: false,
    help: "close a subscriber that may have missed messages, instead of moving it",
  },
  maxclients: {
    kind: kinds.integer("N", 1, 1_000_000),
    default: MAXCLIENTS_DEFAULT,
    help: "maximum number of clients",
  },
  "buffer-mb": {
    kind: kinds.integer("N", 1, 1_000_000),
    defaultText: "a quarter of the memory, up to 1024",
    help: "memory for unanswered requests and unread replies",
  },
  tls: { ...TLS_FLAGS.tls, notInEnvironment: false, help: "connect to the nodes with TLS" },
  cacert: { ...TLS_FLAGS.cacert, notInEnvironment: false },
  cert: { ...TLS_FLAGS.cert, notInEnvironment: false },
  key: { ...TLS_FLAGS.key, notInEnvironment: false },
  "log-level": SERVE_FLAGS["log-level"],
  "log-format": SERVE_FLAGS["log-format"],
} as const satisfies FlagTable;
