import { EMPTY_CONFIGURATION, type HardState, type SnapshotMeta } from "../../raft/types.ts";
import { metaChecksum } from "./codec.ts";
import type { ClockRecord, Identity, PeerRecords } from "./types.ts";
import { readPragma } from "../sqlite/open.ts";
import { type SqlDatabase, type SqlStatement, type SqlValue } from "../sqlite/types.ts";
import { checkFormatVersion, LogCorruptError, StorageFormatError } from "../errors.ts";
import type { History } from "./history.ts";

/** "BlsL": marks the SQLite file as a log of Balsa. */
export const LOG_APPLICATION_ID = 0x426c734c;
/** Increases when older releases cannot read the log any more. In version 1 it is one database. */
export const LOG_FORMAT_VERSION = 2;

export const LOG_SCHEMA = `
CREATE TABLE log(
  first INTEGER PRIMARY KEY,
  last INTEGER NOT NULL,
  first_term INTEGER NOT NULL,
  last_term INTEGER NOT NULL,
  commit_index INTEGER NOT NULL,
  end_bytes INTEGER NOT NULL,
  checksum INTEGER NOT NULL,
  data BLOB NOT NULL
);
CREATE TABLE meta(
  key TEXT PRIMARY KEY,
  value TEXT NOT NULL,
  checksum INTEGER NOT NULL
) WITHOUT ROWID;
`;

/** A database that takes no more appends. Its live entries follow the previous database's. */
export interface SealedDatabase {
  /** The number in its file name. */
  readonly database: number;
  /** The index of its last entry. Any rows after it were truncated. */
  readonly last: number;
}

/** The values of the meta table, by key. */
interface MetaValues {
  readonly format: {
    readonly version: number;
    /** The seed of all other checksums of a log, so that rows of other logs do not match. */
    readonly salt: number;
    /** The number of the log's databases, if there are several. Only log.db has it. */
    readonly databases?: number;
  };
  /**
   * The rotation state (rotation.ts). `number` counts the switches from one database to the next,
   * and `sealed` lists the earlier databases that still have entries. The database with the highest
   * `number` is the active one, and only the active database has current values for the keys below.
   */
  readonly turn: { readonly number: number; readonly sealed: readonly SealedDatabase[] };
  readonly identity: Identity;
  readonly peers: PeerRecords;
  readonly clock: ClockRecord;
  readonly hard_state: HardState;
  readonly snapshot: SnapshotMeta;
  /** The terms of the compacted entries. */
  readonly history: History;
}

/** The values that are copied to the next database at a switch. */
const NODE_KEYS = ["identity", "peers", "clock", "hard_state", "snapshot", "history"] as const;

/** The meta table: small values, each with a checksum of its key and value. */
export class LogMeta {
  readonly #path: string;
  readonly #salt: number = 0;
  readonly #select: SqlStatement;
  readonly #upsert: SqlStatement;

  /** Throws StorageFormatError or LogCorruptError. */
  constructor(database: SqlDatabase) {
    this.#path = database.path;
    if (isEmpty(database)) throw new LogCorruptError(database.path, "the file", "it is empty");
    if (readPragma(database, "application_id") !== LOG_APPLICATION_ID) {
      throw new StorageFormatError(`${database.path} is not a log of Balsa: it was left as it is`);
    }
    this.#select = database.prepare("SELECT value, checksum FROM meta WHERE key = ?");
    this.#upsert = database.prepare(
      "INSERT INTO meta VALUES (?, ?, ?) ON CONFLICT(key) DO UPDATE " +
        "SET value = excluded.value, checksum = excluded.checksum",
    );
    const { version, salt } = this.format;
    checkFormatVersion(database.path, version, LOG_FORMAT_VERSION);
    this.#salt = salt;
  }

  get format(): MetaValues["format"] {
    return this.read("format") ?? this.#throwCorrupt("format", "it is missing");
  }

  get turn(): MetaValues["turn"] {
    return this.read("turn") ?? { number: 0, sealed: [] };
  }

  get snapshot(): SnapshotMeta {
    return this.read("snapshot") ?? { index: 0, term: 0, configuration: EMPTY_CONFIGURATION };
  }

  read<K extends keyof MetaValues>(key: K): MetaValues[K] | undefined {
    const row = this.#select.get(key);
    if (row === undefined) return undefined;
    const { value, checksum } = row;
    if (typeof value !== "string" || checksum !== this.#checksum(key, value)) {
      this.#throwCorrupt(key, "its checksum does not match");
    }
    return JSON.parse(value) as MetaValues[K];
  }

  /** Verifies a key found by listing the table. A row with a damaged key would look absent. */
  verify(key: SqlValue): void {
    const value = this.read(key as keyof MetaValues);
    if (value === undefined) this.#throwCorrupt("a key", "it is damaged");
  }

  write<K extends keyof MetaValues>(key: K, content: MetaValues[K]): void {
    const value = JSON.stringify(content);
    this.#upsert.run(key, value, this.#checksum(key, value));
  }

  /** Writes the state of the node to the table of another database. */
  copyTo(other: LogMeta): void {
    for (const key of NODE_KEYS) {
      const content = this.read(key);
      if (content !== undefined) other.write(key, content);
    }
  }

  #checksum(key: string, value: string): number {
    return metaChecksum(key === "format" ? 0 : this.#salt, key, value);
  }

  #throwCorrupt(key: string, problem: string): never {
    throw new LogCorruptError(this.#path, `"${key}" of the meta table`, problem);
  }
}

/** Creates the tables of a log, if the file is empty. */
export function createTables(database: SqlDatabase, salt: number): void {
  if (!isEmpty(database)) return;
  const value = JSON.stringify({ version: LOG_FORMAT_VERSION, salt });
  database.exec("BEGIN IMMEDIATE");
  database.exec(LOG_SCHEMA);
  database.prepare("INSERT INTO meta VALUES ('format', ?, ?)")
    .run(value, metaChecksum(0, "format", value));
  database.exec(`PRAGMA application_id = ${LOG_APPLICATION_ID}`);
  database.exec("COMMIT");
}

function isEmpty(database: SqlDatabase): boolean {
  return database.prepare("SELECT 1 AS one FROM sqlite_schema LIMIT 1").get() === undefined;
}
