import * as v from "valibot";
import { DATABASES_MAX } from "../../src/constants.ts";
import {
  type GivenMoment,
  MOMENT_RULE,
  parseMoment,
} from "../../src/node/restores/given_moment.ts";
import { SAVE_FLAGS, SERVER_FLAGS, TENANT_FLAG } from "../data/flags.ts";
import { type FlagTable, switchFlag } from "../flags.ts";
import { SERVE_FLAGS } from "../serve/flags.ts";
import type { ValueKind } from "../value_kinds.ts";
import * as kinds from "../value_kinds.ts";

/** The flags of `balsa backup`. */
export const BACKUP_FLAGS = {
  ...SAVE_FLAGS,
  "backup-key-file": SERVE_FLAGS["backup-key-file"],
} as const satisfies FlagTable;

/** The flags for reading a backup location. */
const LOCATION_FLAGS = {
  "backup-key-file": {
    ...SERVE_FLAGS["backup-key-file"],
    help: "keys for encrypted backups, one per line",
  },
  "backup-endpoint": SERVE_FLAGS["backup-endpoint"],
  "backup-region": SERVE_FLAGS["backup-region"],
  "backup-url-style": SERVE_FLAGS["backup-url-style"],
  config: { ...SERVER_FLAGS.config, help: "take the --backup-… flags from a node's configuration" },
} as const satisfies FlagTable;

const CLUSTER_FLAG = {
  kind: kinds.name("ID"),
  help: "cluster ID or a prefix of it, if the location has several",
  notInEnvironment: true,
} as const;

const SHARD_FLAG = {
  kind: kinds.name("ID"),
  help: "only this shard of a sharded cluster: its ID or a prefix of it",
  notInEnvironment: true,
} as const;

const CHAIN_FLAG = {
  kind: kinds.integerOr("abandoned"),
  help: "backup chain, as listed by balsa backups, or the one from before a start on older data",
  defaultText: "the newest with the restore point",
  notInEnvironment: true,
} as const;

/** The flags of `balsa backups`. */
export const BACKUPS_FLAGS = {
  json: switchFlag("print JSON"),
  ...LOCATION_FLAGS,
} as const satisfies FlagTable;

const AT_FLAG = {
  kind: moment(),
  help: "restore point: 2026-05-04T13:07:09Z, 15m (ago), @UNIXSECONDS or a log index",
  defaultText: "the latest",
  notInEnvironment: true,
} as const;

const ALLOW_STALE_FLAG = {
  ...SAVE_FLAGS["allow-stale"],
  help: "accept a shard whose backup ends before --at",
} as const;

/** The flags that select what is read from a backup location. */
const RESTORE_POINT_FLAGS = {
  at: AT_FLAG,
  "allow-stale": ALLOW_STALE_FLAG,
  cluster: CLUSTER_FLAG,
  shard: SHARD_FLAG,
  chain: CHAIN_FLAG,
} as const satisfies FlagTable;

/** The flags of `balsa backup-check`. */
export const CHECK_FLAGS = {
  ...RESTORE_POINT_FLAGS,
  ...LOCATION_FLAGS,
  "sqlite-driver": SERVE_FLAGS["sqlite-driver"],
} as const satisfies FlagTable;

/** The flags of `balsa restore`. */
export const RESTORE_FLAGS = {
  data: { ...SERVE_FLAGS.data, help: "new data directory" },
  ...RESTORE_POINT_FLAGS,
  ...LOCATION_FLAGS,
  ...SERVER_FLAGS,
  "cert-key": { ...SERVER_FLAGS.key, help: "key of --cert (PEM)" },
  tenant: {
    ...TENANT_FLAG,
    help: "replace this tenant in a running cluster, or its keys with --key",
    defaultText: undefined,
  },
  yes: switchFlag("with --tenant or --key: replace existing data without asking"),
  key: {
    kind: kinds.name("PATTERN"),
    help: "restore matching keys into a running cluster",
    notInEnvironment: true,
  },
  db: {
    kind: kinds.integer("N", 0, DATABASES_MAX - 1),
    short: "n",
    help: "with --key: only this database",
    notInEnvironment: true,
  },
  "sqlite-driver": SERVE_FLAGS["sqlite-driver"],
} as const satisfies FlagTable;

/** A restore point. */
export function moment(): ValueKind<GivenMoment> {
  return {
    placeholder: "TIME|INDEX",
    fromText: (value) => value.trim(),
    schema: v.pipe(
      v.string(MOMENT_RULE),
      v.transform((text) => parseMoment(text, Date.now())),
      v.custom<GivenMoment>((value) => value !== undefined, MOMENT_RULE),
    ),
  };
}
