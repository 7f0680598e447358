import { RDB_TARGETS } from "../../src/commands/rdb/value.ts";
import { DATABASE_COUNT, DATABASES_MAX } from "../../src/constants.ts";
import { CLI_FLAGS } from "../client/flags.ts";
import { TLS_FLAGS } from "../client/tls_flags.ts";
import { type FlagTable, switchFlag } from "../flags.ts";
import { SQLITE_DRIVER_FLAG } from "../sqlite_driver_flag.ts";
import * as kinds from "../value_kinds.ts";

/** The flags that select a server. */
export const SERVER_FLAGS = {
  host: { ...CLI_FLAGS.host, help: "address of any node" },
  port: CLI_FLAGS.port,
  socket: CLI_FLAGS.socket,
  password: CLI_FLAGS.password,
  pass: CLI_FLAGS.pass,
  user: CLI_FLAGS.user,
  uri: {
    ...CLI_FLAGS.uri,
    help: "the server as redis[s]://[[USER:]PASSWORD@]HOST[:PORT] or unix:///PATH",
  },
  config: CLI_FLAGS.config,
  ...TLS_FLAGS,
} as const satisfies FlagTable;

/** The flags of the commands that save a server's data to a file. */
export const SAVE_FLAGS = {
  ...SERVER_FLAGS,
  "allow-stale": switchFlag(
    "accept a copy that may lack writes, from a node that is cut off or removed",
  ),
  "allow-non-atomic": switchFlag(
    "accept a copy whose keys are from different moments, as with several shards",
  ),
} as const satisfies FlagTable;

/** `--tenant` of the commands that move data. */
export const TENANT_FLAG = {
  kind: kinds.name("NAME"),
  help: "this tenant, with an administrator's password",
  defaultText: "that of the password",
  notInEnvironment: true,
} as const;

/** The flags of `balsa import`. */
export const IMPORT_FLAGS = {
  ...SERVER_FLAGS,
  tenant: TENANT_FLAG,
  data: {
    kind: kinds.name("DIR"),
    help: "import offline into this new data directory",
    notInEnvironment: true,
  },
  databases: {
    kind: kinds.integer("N", 1, DATABASES_MAX),
    help: "with --data: number of databases of the new cluster",
    defaultText: `${DATABASE_COUNT}`,
    notInEnvironment: true,
  },
  "sqlite-driver": SQLITE_DRIVER_FLAG,
  replace: switchFlag("overwrite keys and libraries that exist"),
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
  "skip-modules": switchFlag("skip the data of other modules without an error"),
  "dry-run": switchFlag("read and check the whole file, and change nothing; needs no server"),
} as const satisfies FlagTable;

/** The flags of `balsa export`. */
export const EXPORT_FLAGS = {
  ...SAVE_FLAGS,
  tenant: TENANT_FLAG,
  for: {
    kind: kinds.choice(...RDB_TARGETS),
    help: "server that will load the file; the output says when this is needed",
    notInEnvironment: true,
  },
} as const satisfies FlagTable;
