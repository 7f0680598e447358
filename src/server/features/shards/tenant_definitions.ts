// What a tenant has beside its keys: functions, cached scripts and search indexes. A whole tenant
// has these only at its home, and they move with its slots.

import type { Bytes } from "../../../base/bytes.ts";
import type { SlotRange } from "../../../base/slots.ts";
import type { DataContext } from "../../../commands/data_context.ts";
import { NO_SEARCH_DEFINITIONS } from "../../../commands/search/index/catalog.ts";
import { DEFAULT_TENANT, type TenantId } from "../../../storage/databases.ts";
import type { ShardTable } from "../../../storage/metadata/shards.ts";
import type { TenantsTable } from "../../../storage/metadata/tenants.ts";
import type { RedisOperations } from "../../../storage/redis_operations.ts";
import type { Metadata } from "../../metadata.ts";
import type { ChunkWriter } from "./chunks.ts";

/** The ids of all tenants, including the default one, in ascending order. */
export function tenantIds(tenants: Pick<TenantsTable, "all">): TenantId[] {
  return [DEFAULT_TENANT, ...Array.from(tenants.all, ({ id }) => id).sort((a, b) => a - b)];
}

/** The whole tenants whose blocks are among these slots. */
export function wholeTenantsIn(
  shards: ShardTable,
  tenants: Pick<TenantsTable, "all">,
  slots: readonly SlotRange[],
): TenantId[] {
  return tenantIds(tenants).filter((id) => !shards.isSpread(id) && shards.hasSlotsAmong(id, slots));
}

/** Deletes the definitions of the whole tenants that neither live here nor are arriving. */
export function dropForeignDefinitions(
  { ops: { shards }, tenants, scripting, search }: DataContext,
): void {
  const arriving = shards.state.hidden.flatMap(({ phase, slots }) =>
    phase === "discarded" ? [] : slots
  );
  for (const id of tenantIds(tenants)) {
    if (shards.isSpread(id) || shards.isHomeOf(id) || shards.hasSlotsAmong(id, arriving)) continue;
    scripting!.deleteTenant(id);
    search!.define(id, NO_SEARCH_DEFINITIONS);
  }
}

/** What the target has of one tenant. */
interface SentDefinitions {
  /** Undefined until the first time. */
  libraries?: readonly Bytes[];
  search?: string;
  scripts?: Set<Bytes>;
}

/** During a move, copies the definitions of whole tenants, and then their changes. */
export class DefinitionCopy {
  readonly #ops: RedisOperations;
  readonly #metadata: Metadata;
  readonly #slots: readonly SlotRange[];
  readonly #sent = new Map<TenantId, SentDefinitions>();
  readonly #sentLineages = new Map<number, number>();

  constructor(ops: RedisOperations, metadata: Metadata, slots: readonly SlotRange[]) {
    this.#ops = ops;
    this.#metadata = metadata;
    this.#slots = slots;
  }

  /** Adds what the target is missing to a chunk. Returns whether all of it has fit. */
  write(chunk: ChunkWriter): boolean {
    const { tenants, libraries, scripts, search } = this.#metadata;
    const ids = wholeTenantsIn(this.#ops.shards, tenants, this.#slots);
    if (ids.length === 0) return true;
    const librariesOf = Map.groupBy(libraries.rows, ([, , tenant]) => tenant);
    const scriptsOf = Map.groupBy(scripts.scripts, ({ tenant }) => tenant);
    for (const id of ids) {
      if (chunk.isFull) return false;
      const sent = this.#sent.getOrInsert(id, {});
      const definitions = JSON.stringify(search.definitionsOf(id));
      if (definitions !== sent.search) chunk.search(id, sent.search = definitions);
      const codes = (librariesOf.get(id) ?? []).map(([, code]) => code);
      const hasLibraries = sent.libraries?.length === codes.length &&
        codes.every((code, at) => code === sent.libraries![at]);
      if (!hasLibraries) chunk.libraries(id, sent.libraries = codes);
      this.#writeLineages(chunk, id);
      const cached = scriptsOf.get(id) ?? [];
      if (!sent.scripts?.isSubsetOf(new Set(cached.map(({ sha1 }) => sha1)))) {
        chunk.clearScripts(id);
        sent.scripts = new Set();
      }
      for (const script of cached.filter(({ sha1 }) => !sent.scripts!.has(sha1))) {
        if (chunk.isFull) return false;
        chunk.script(script);
        sent.scripts!.add(script.sha1);
      }
    }
    return true;
  }

  /** Keys get new positions at the target, so a SCAN that has begun here must start again there. */
  #writeLineages(chunk: ChunkWriter, tenant: TenantId): void {
    for (const db of this.#ops.databases(tenant).filter((db) => this.#ops.size(db) > 0)) {
      const lineage = this.#ops.lineage(db) + 1;
      if (this.#sentLineages.get(db) !== lineage) chunk.lineage(db, lineage);
      this.#sentLineages.set(db, lineage);
    }
  }
}
