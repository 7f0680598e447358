/** How each part of the program treats a table of state.db. No field is optional. */
export interface TableDeclaration {
  /** Its columns before the last, `checksum`, separated by spaces. Their order is stored. */
  readonly columns: string;
  /**
   * Whether the table holds metadata that a `SideTable` of the same name writes with each flush:
   * see server/metadata.ts.
   */
  readonly isSideTable: boolean;
  /** Whether it is too large to be verified at each start. */
  readonly isLarge: boolean;
  /** The columns that `balsa verify` compares between nodes, besides `tenant`. */
  readonly compared: readonly string[];
  /** The name of its rows in messages to users, if `balsa salvage` copies the rows unchanged. */
  readonly salvagedAs: string | undefined;
}

/**
 * A table that stores keys or describes their storage. Its rows may differ between nodes, so verify
 * and salvage have their own code for it.
 */
const KEY_STORAGE_TABLE = {
  isSideTable: false,
  isLarge: false,
  compared: [],
  salvagedAs: undefined,
} as const;

const SMALL_SIDE_TABLE = { isSideTable: true, isLarge: false } as const;

/** A table of numbered byte strings: see metadata/rows_table.ts. */
const NUMBERED_ROWS = { ...SMALL_SIDE_TABLE, columns: "position data tenant" } as const;

/** The tables of state.db, small ones first. */
const DECLARATIONS = {
  applied: {
    ...KEY_STORAGE_TABLE,
    columns:
      "id log_index log_term log_time_ms digest version origins configuration state_version wall",
  },
  database: {
    ...KEY_STORAGE_TABLE,
    columns: "db slot keys expiring due last_id turns data_bytes expiring_hashes",
  },
  purge: { ...KEY_STORAGE_TABLE, columns: "slot" },
  // Written with `changes`, and treated like it.
  changes_trimmed: {
    columns: "id log_index",
    isSideTable: false,
    isLarge: false,
    compared: [],
    salvagedAs: undefined,
  },
  acl_user: {
    ...SMALL_SIDE_TABLE,
    columns: "name rules",
    compared: ["name", "rules"],
    salvagedAs: "users (check ACL LIST before clients connect)",
  },
  setting: {
    ...SMALL_SIDE_TABLE,
    columns: "name value",
    compared: ["name", "value"],
    salvagedAs: "settings of CONFIG SET",
  },
  tenant: {
    ...SMALL_SIDE_TABLE,
    columns: "name definition",
    compared: ["name", "definition"],
    salvagedAs: "tenants (check balsa tenant list)",
  },
  library: { ...NUMBERED_ROWS, compared: ["data"], salvagedAs: "function libraries" },
  script: { ...NUMBERED_ROWS, compared: ["data"], salvagedAs: "cached scripts" },
  waiter: { ...NUMBERED_ROWS, compared: ["data"], salvagedAs: "blocked commands" },
  held: {
    ...NUMBERED_ROWS,
    compared: ["data"],
    salvagedAs: "popped elements that await their delivery",
  },
  // Each node keeps the replies that it has memory for.
  session: { ...NUMBERED_ROWS, compared: [], salvagedAs: "sessions of proxies" },
  piece: {
    ...SMALL_SIDE_TABLE,
    columns: "node start total data",
    compared: [],
    salvagedAs: "parts of an unfinished large command",
  },
  purge_owner: { ...KEY_STORAGE_TABLE, columns: "owner" },
  idempotency: {
    ...SMALL_SIDE_TABLE,
    columns: "id key fingerprint expire_at_ms reply tenant",
    compared: ["key", "fingerprint", "reply"],
    salvagedAs: "idempotency keys",
  },
  keys: {
    ...KEY_STORAGE_TABLE,
    columns: "id slot key type version expire_at_ms value due_at_ms owner details",
    isLarge: true,
  },
  page: { ...KEY_STORAGE_TABLE, columns: "id owner data", isLarge: true },
  // Each node trims the change feed by its own limit, and a salvaged node starts it anew.
  changes: {
    columns: "log_index log_time_ms end_bytes data",
    isSideTable: true,
    isLarge: true,
    compared: [],
    salvagedAs: undefined,
  },
} as const satisfies Record<string, TableDeclaration>;

export type TableName = keyof typeof DECLARATIONS;

/** The tables that need a `SideTable`. */
export type SideTableName = {
  [Name in TableName]: typeof DECLARATIONS[Name]["isSideTable"] extends true ? Name : never;
}[TableName];

export const TABLES: Readonly<Record<TableName, TableDeclaration>> = DECLARATIONS;
export const TABLE_NAMES = Object.keys(TABLES) as readonly TableName[];
