import { RDB_TARGETS } from "../../src/commands/rdb/value.ts";
import { CLI_FLAGS } from "../client/flags.ts";
import { TLS_FLAGS } from "../client/tls_flags.ts";
import type { FlagTable } from "../flag.ts";
import { SQLITE_DRIVER_FLAG } from "../sqlite_driver_flag.ts";
import * as kinds from "../value_kinds.ts";

/** Which server the data go to or come from. */
export const SERVER_FLAGS = {
  host: { ...CLI_FLAGS.host, help: "address of any node" },
  port: CLI_FLAGS.port,
  password: CLI_FLAGS.password,
  pass: CLI_FLAGS.pass,
  user: CLI_FLAGS.user,
  uri: { ...CLI_FLAGS.uri, help: "the server as redis[s]://[[USER:]PASSWORD@]HOST[:PORT]" },
  ...TLS_FLAGS,
} as const satisfies FlagTable;

/** What `balsa import` takes. */
export const IMPORT_FLAGS = {
  ...SERVER_FLAGS,
  data: {
    kind: kinds.name("DIR"),
    help: "make this new data directory, without a server",
    notInEnvironment: true,
  },
  "sqlite-driver": SQLITE_DRIVER_FLAG,
  replace: {
    kind: kinds.toggle(),
    default: false,
    help: "overwrite keys and libraries that exist",
    notInEnvironment: true,
  },
  db: {
    kind: kinds.integer("N", 0, 2 ** 31 - 1),
    short: "n",
    help: "only the keys of this database",
    notInEnvironment: true,
  },
  match: {
    kind: kinds.text("PATTERN"),
    help: "only keys that match, as KEYS does: 'user:*'",
    notInEnvironment: true,
  },
  "skip-modules": {
    kind: kinds.toggle(),
    default: false,
    help: "it is no error that data of modules, and arrays, are left out",
    notInEnvironment: true,
  },
  "dry-run": {
    kind: kinds.toggle(),
    default: false,
    help: "read and check the whole file, and change nothing; needs no server",
    notInEnvironment: true,
  },
} as const satisfies FlagTable;

/** What `balsa export` takes. */
export const EXPORT_FLAGS = {
  ...SERVER_FLAGS,
  for: {
    kind: kinds.choice(...RDB_TARGETS),
    help: "the server that is to load the file; only needed when the command says so",
    notInEnvironment: true,
  },
} as const satisfies FlagTable;
