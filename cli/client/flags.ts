import type { FlagTable } from "../flag.ts";
import { TLS_FLAGS } from "./tls_flags.ts";
import * as kinds from "../value_kinds.ts";

/** The flags of `balsa cli`. The short flags are those of redis-cli. */
export const CLI_FLAGS = {
  host: { kind: kinds.name("ADDRESS"), short: "h", default: "127.0.0.1", help: "server address" },
  port: { kind: kinds.integer("PORT", 1, 65_535), short: "p", default: 6379, help: "RESP port" },
  password: { kind: kinds.text("TEXT"), short: "a", help: "server password", secret: true },
  pass: {
    kind: kinds.text("TEXT"),
    help: "alias of --password",
    secret: true,
    notInEnvironment: true,
  },
  user: { kind: kinds.name("NAME"), help: "user name, with --password", notInEnvironment: true },
  uri: {
    kind: kinds.text("URI"),
    short: "u",
    help: "the server as redis[s]://[[USER:]PASSWORD@]HOST[:PORT][/DB]",
    secret: true,
    notInEnvironment: true,
  },
  ...TLS_FLAGS,
  db: {
    kind: kinds.integer("N", 0, 2 ** 31 - 1),
    short: "n",
    default: 0,
    help: "database number",
    notInEnvironment: true,
  },
  resp3: {
    kind: kinds.toggle(),
    short: "3",
    default: false,
    help: "use RESP3",
    notInEnvironment: true,
  },
  resp2: {
    kind: kinds.toggle(),
    short: "2",
    default: false,
    help: "use RESP2, also with --json",
    notInEnvironment: true,
  },
  repeat: {
    kind: kinds.integer("N", -1, 2 ** 31 - 1),
    short: "r",
    default: 1,
    help: "run the command N times; -1 = forever",
    notInEnvironment: true,
  },
  interval: {
    kind: kinds.duration(),
    short: "i",
    default: 0,
    help: "delay between repetitions",
    notInEnvironment: true,
  },
  stdin: {
    kind: kinds.toggle(),
    short: "x",
    default: false,
    help: "read the last argument from standard input",
    notInEnvironment: true,
  },
  "quoted-input": {
    kind: kinds.toggle(),
    default: false,
    help: "parse quotes and escapes in arguments: '\"caf\\xe9\"'",
    notInEnvironment: true,
  },
  raw: {
    kind: kinds.toggle(),
    default: false,
    help: "plain output, also on a terminal",
    notInEnvironment: true,
  },
  "no-raw": {
    kind: kinds.toggle(),
    default: false,
    help: "formatted output, also into a pipe",
    notInEnvironment: true,
  },
  csv: {
    kind: kinds.toggle(),
    default: false,
    help: "output as CSV",
    notInEnvironment: true,
  },
  json: {
    kind: kinds.toggle(),
    default: false,
    help: "output as JSON",
    notInEnvironment: true,
  },
  scan: {
    kind: kinds.toggle(),
    default: false,
    help: "list keys with SCAN",
    notInEnvironment: true,
  },
  pattern: {
    kind: kinds.text("PATTERN"),
    default: "*",
    help: "key pattern for --scan",
    notInEnvironment: true,
  },
  eval: {
    kind: kinds.name("FILE"),
    help: "run the Lua script in a file: KEY… , ARGUMENT…",
    notInEnvironment: true,
  },
  pipe: {
    kind: kinds.toggle(),
    default: false,
    help: "send raw RESP requests from standard input",
    notInEnvironment: true,
  },
  "exit-code": {
    kind: kinds.toggle(),
    short: "e",
    default: true,
    help: "exit with 1 after an error reply",
    notInEnvironment: true,
  },
  "no-auth-warning": {
    kind: kinds.toggle(),
    default: false,
    help: "ignored; accepted for redis-cli compatibility",
    notInEnvironment: true,
  },
  history: {
    kind: kinds.text("FILE"),
    defaultText: "~/.balsa_history",
    help: 'history file of the prompt; "" = none',
  },
} as const satisfies FlagTable;
