import { CLI_FLAGS } from "../client/flags.ts";
import { SERVER_FLAGS } from "../data/flags.ts";
import { TLS_FLAGS } from "../client/tls_flags.ts";
import { type FlagTable, switchFlag } from "../flags.ts";
import { SQLITE_DRIVER_FLAG } from "../sqlite_driver_flag.ts";
import * as kinds from "../value_kinds.ts";

/** The flags of the commands that manage a cluster. */
export const ADMIN_FLAGS = {
  host: { ...CLI_FLAGS.host, help: "address of any node" },
  port: CLI_FLAGS.port,
  socket: CLI_FLAGS.socket,
  password: CLI_FLAGS.password,
  user: CLI_FLAGS.user,
  uri: SERVER_FLAGS.uri,
  config: CLI_FLAGS.config,
  ...TLS_FLAGS,
  json: switchFlag("print JSON"),
} as const satisfies FlagTable;

/** The flags of `balsa remove`. */
export const REMOVE_FLAGS = {
  ...ADMIN_FLAGS,
  force: switchFlag("remove the node even if no reachable majority remains"),
} as const satisfies FlagTable;

/** The flags of `balsa status`. */
export const STATUS_FLAGS = {
  ...ADMIN_FLAGS,
  check: switchFlag("exit with code 1 if the cluster has a problem"),
} as const satisfies FlagTable;

/** The flags of `balsa verify`. */
export const VERIFY_FLAGS = {
  ...ADMIN_FLAGS,
  data: {
    kind: kinds.name("DIR"),
    help: "verify the files of a stopped node instead of a cluster",
    notInEnvironment: true,
  },
  "sqlite-driver": SQLITE_DRIVER_FLAG,
} as const satisfies FlagTable;

/** The end of the help of the commands with these flags. */
export const CONNECTION_HELP =
  "BALSA_HOST, BALSA_PORT and BALSA_PASSWORD are read from the environment.";
