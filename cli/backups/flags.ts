import { SERVER_FLAGS } from "../data/flags.ts";
import type { FlagTable } from "../flag.ts";
import { SERVE_FLAGS } from "../serve/flags.ts";
import * as kinds from "../value_kinds.ts";
import { moment } from "./moment.ts";

/** What `balsa backup` takes. */
export const BACKUP_FLAGS = SERVER_FLAGS;

/** How to read a place with backups. */
export const PLACE_FLAGS = {
  "backup-key-file": {
    ...SERVE_FLAGS["backup-key-file"],
    help: "the keys of encrypted backups, one on each line",
  },
  "backup-endpoint": SERVE_FLAGS["backup-endpoint"],
  "backup-region": SERVE_FLAGS["backup-region"],
  "backup-url-style": SERVE_FLAGS["backup-url-style"],
} as const satisfies FlagTable;

const CLUSTER = {
  kind: kinds.name("ID"),
  help: "the cluster, if there are backups of several; the first digits will do",
  notInEnvironment: true,
} as const;

const CHAIN = {
  kind: kinds.integer("N", 0, Number.MAX_SAFE_INTEGER),
  help: "the cluster's chain of backups, as balsa backups numbers them",
  defaultText: "the newest that has the moment",
  notInEnvironment: true,
} as const;

/** What `balsa backups` takes. */
export const BACKUPS_FLAGS = {
  json: { kind: kinds.toggle(), default: false, help: "print JSON", notInEnvironment: true },
  ...PLACE_FLAGS,
} as const satisfies FlagTable;

const AT = {
  kind: moment(),
  help: "the moment: 2026-05-04T13:07:09Z, 15m (ago), @UNIXSECONDS, or an index of the log",
  defaultText: "the latest",
  notInEnvironment: true,
} as const;

/** What `balsa backup-check` takes. */
export const CHECK_FLAGS = {
  at: AT,
  cluster: CLUSTER,
  chain: CHAIN,
  ...PLACE_FLAGS,
  "sqlite-driver": SERVE_FLAGS["sqlite-driver"],
} as const satisfies FlagTable;

/** What `balsa restore` takes. */
export const RESTORE_FLAGS = {
  data: { ...SERVE_FLAGS.data, help: "new data directory" },
  at: AT,
  cluster: CLUSTER,
  chain: CHAIN,
  ...PLACE_FLAGS,
  ...SERVER_FLAGS,
  "cert-key": { ...SERVER_FLAGS.key, help: "key of --cert (PEM)" },
  key: {
    kind: kinds.name("PATTERN"),
    help: "bring only keys that match back into a running cluster, and overwrite them there",
    notInEnvironment: true,
  },
  db: {
    kind: kinds.integer("N", 0, 15),
    short: "n",
    help: "with --key: only of this database",
    notInEnvironment: true,
  },
  "sqlite-driver": SERVE_FLAGS["sqlite-driver"],
} as const satisfies FlagTable;
