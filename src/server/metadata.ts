import { ScriptSurroundings } from "../commands/scripting/surroundings.ts";
import { SearchCatalog } from "../commands/search/index/catalog.ts";
import { IDEMPOTENCY_BYTES_MAX, SCRIPT_TEXTS_BYTES_MAX } from "../constants.ts";
import { ChangesTable } from "../storage/metadata/changes.ts";
import { IdempotencyTable } from "../storage/metadata/legacy.ts";
import { RowsTable, WaitersTable } from "../storage/metadata/rows_table.ts";
import { ScriptsTable } from "../storage/metadata/scripts.ts";
import { PiecesTable } from "../storage/metadata/pieces.ts";
import { SettingsTable } from "../storage/metadata/settings.ts";
import type { SideTable } from "../storage/metadata/side_table.ts";
import type { Sources } from "../storage/metadata/source.ts";
import type { Streams } from "../storage/metadata/stream_position.ts";
import { TenantsTable } from "../storage/metadata/tenants.ts";
import { UsersTable } from "../storage/metadata/users.ts";
import type { SideTableName } from "../storage/table_catalog.ts";
import { HeldPops } from "./features/pops/held_pops.ts";
import { ProxySessionTable } from "./features/proxy_sessions/table.ts";
import type { AppliedState } from "../storage/redis_operations.ts";
import { SINCE } from "../state_versions.ts";

/** An idle node deletes a stored reply this long after its expiry, because that is not urgent. */
const REPLY_DELETION_DELAY_MS = 10_000;

/** The parts of the state that are not keys. */
export interface Metadata {
  readonly idempotency: IdempotencyTable;
  readonly changes: ChangesTable;
  readonly waiters: WaitersTable;
  readonly held: HeldPops;
  readonly proxySessions: ProxySessionTable;
  readonly scripts: ScriptsTable;
  readonly libraries: RowsTable;
  readonly scripting: ScriptSurroundings;
  readonly pieces: PiecesTable;
  readonly users: UsersTable;
  readonly tenants: TenantsTable;
  readonly settings: SettingsTable;
  readonly sources: Sources;
  readonly streams: Streams;
  readonly search: SearchCatalog;
}

/** Creates empty tables, which loading a state.db fills. `changesBytes`: the change feed's size. */
export function makeMetadata(changesBytes = Infinity): Metadata {
  const scripts = new ScriptsTable(SCRIPT_TEXTS_BYTES_MAX);
  const libraries = new RowsTable("library");
  const settings = new SettingsTable();
  return {
    idempotency: new IdempotencyTable(IDEMPOTENCY_BYTES_MAX),
    changes: new ChangesTable(changesBytes),
    waiters: new WaitersTable(),
    held: new HeldPops(),
    proxySessions: new ProxySessionTable(),
    scripts,
    libraries,
    scripting: new ScriptSurroundings(scripts, libraries),
    pieces: new PiecesTable(),
    users: new UsersTable(),
    tenants: new TenantsTable(),
    settings,
    sources: settings.sources,
    streams: settings.streams,
    search: new SearchCatalog(),
  };
}

/** The tables of state.db that store the metadata. */
export function sideTablesOf(metadata: Metadata): SideTable[] {
  const tables: Record<SideTableName, SideTable> = {
    idempotency: metadata.idempotency,
    changes: metadata.changes,
    waiter: metadata.waiters,
    held: metadata.held.table,
    session: metadata.proxySessions,
    script: metadata.scripts,
    library: metadata.libraries,
    piece: metadata.pieces,
    acl_user: metadata.users,
    tenant: metadata.tenants,
    setting: metadata.settings,
  };
  return Object.values(tables);
}

/**
 * When an idle cluster should next expire a stored reply or a proxy session's held elements;
 * Infinity if never.
 */
export function nextMetadataExpiryMs({ idempotency, proxySessions }: Metadata): number {
  return Math.min(idempotency.nextExpiryMs() + REPLY_DELETION_DELAY_MS, proxySessions.putBackMs);
}

/** When an idle cluster should migrate more stored replies from the format of earlier versions. */
export function nextMigrationMs({ idempotency }: Metadata, applied: AppliedState): number {
  const isDue = idempotency.size > 0 && applied.version >= SINCE.repliesAsData;
  return isDue ? applied.logTimeMs + 1 : Infinity;
}
