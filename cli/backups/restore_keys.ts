import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Bytes } from "../../src/base/bytes.ts";
import type { Definition } from "../../src/commands/search/index/schema.ts";
import type { NodeStorage } from "../../src/server/node_storage.ts";
import { rawValue } from "../client/raw_arguments.ts";
import type { Pipeline } from "../client/resp_client.ts";
import { readInfo } from "../client/retry.ts";
import { connectTo, serverAddress } from "../client/server_address.ts";
import { enterTenant } from "../client/tenant.ts";
import { Progress } from "../data/progress.ts";
import { Restorer } from "../data/restorer.ts";
import { keyCount, Tally, tenantCount } from "../data/tally.ts";
import type { Settings } from "../flags.ts";
import { routedPipeline } from "../shards/key_router.ts";
import type { RESTORE_FLAGS } from "./flags.ts";
import { restoreIndexes } from "./restore_indexes.ts";
import { type BackupSource, restoreSource } from "./source.ts";
import { timeText } from "./texts.ts";

/** The keys of a backup that are restored. */
interface Selection {
  readonly pattern: Bytes;
  /** Undefined for all databases. */
  readonly db: number | undefined;
  /** Undefined for the default tenant. */
  readonly tenant: Bytes | undefined;
}

/**
 * `balsa restore --key`: restores into a temporary directory, and from there into a running
 * cluster. Returns the exit code.
 */
export async function restoreKeys(
  source: BackupSource,
  settings: Settings<typeof RESTORE_FLAGS>,
): Promise<number> {
  const progress = new Progress();
  const tally = new Tally((line) => progress.warn(line), "--yes");
  const address = serverAddress({ ...settings, key: settings["cert-key"] });
  const client = await connectTo(address);
  const directory = mkdtempSync(join(tmpdir(), "balsa-restore-"));
  let pipeline: Pipeline | undefined;
  try {
    const pattern = rawValue("key", settings.key!);
    const targetId = (await readInfo(client, "raft")).raft_cluster_id;
    const tenant = await enterTenant(client, address.password, settings.tenant);
    pipeline = await routedPipeline(client, address, settings.tenant);
    const restorer = await Restorer.open(pipeline, tally, settings.yes);
    const sender = new KeySender({ pattern, db: settings.db, tenant }, restorer, tally);

    const { timeMs, from: sourceId } = await restoreSource(
      source,
      join(directory, "data"),
      { ...settings, target: targetId },
      progress,
      ({ storage }) => sender.send(storage),
    );
    const indexes = await restoreIndexes(pipeline, sender.indexes, sender.matchesAllKeys);

    progress.clear();
    const isOwnBackup = sourceId === targetId;
    const origin = isOwnBackup ? "" : ` from cluster ${sourceId}`;
    const summary = `${keyCount(tally.keys)} of ${timeText(timeMs)} restored${origin}`;
    const headline = `${summary} (${progress.seconds} s)`;
    console.log([headline, ...tally.lines(), ...indexes.lines].join("\n"));
    const { tenantsLeftOut } = sender;
    if (tenantsLeftOut > 0) {
      console.error(`This leaves out ${tenantCount(tenantsLeftOut)}: --tenant NAME selects one.`);
    }
    if (tally.keys === 0 && tally.isComplete && isOwnBackup && settings.cluster === undefined) {
      console.error("This is the backup of the target cluster: --cluster ID selects another one.");
    }
    return tally.keys === 0 || !tally.isComplete || indexes.isRefused ? 1 : 0;
  } finally {
    progress.clear();
    pipeline?.close();
    client.close();
    rmSync(directory, { recursive: true, force: true });
  }
}

/** Sends the selected keys of restored data to the cluster. */
class KeySender {
  /** Whether the pattern matches every key. */
  readonly matchesAllKeys: boolean;
  /** The search indexes that cover a selected key; with `matchesAllKeys`, also the empty ones. */
  readonly indexes: Definition[] = [];
  /** The backup's other tenants, if none was selected. */
  tenantsLeftOut = 0;
  readonly #selection: Selection;
  readonly #restorer: Restorer;
  readonly #tally: Tally;

  constructor(selection: Selection, restorer: Restorer, tally: Tally) {
    this.matchesAllKeys = /^\*+$/.test(selection.pattern);
    this.#selection = selection;
    this.#restorer = restorer;
    this.#tally = tally;
  }

  /** Call it once for each restored shard. Throws BackupError if the tenant is missing. */
  async send(storage: NodeStorage): Promise<void> {
    const { savedKeys } = await import("../../src/node/restores/saved_keys.ts");
    const { savedIndexes, savedTenantId } = await import("../../src/node/restores/saved_tenant.ts");
    const { pattern, db, tenant } = this.#selection;
    const restorer = this.#restorer;
    const tenantId = savedTenantId(storage, tenant);
    if (tenant === undefined) this.tenantsLeftOut = storage.metadata.tenants.size;
    const indexes = savedIndexes(storage, tenantId)
      .filter(({ definition }) => db === undefined || definition.db === db);
    const affectedIndexes = new Set(this.matchesAllKeys ? indexes : []);
    for (const item of savedKeys(storage, pattern, db, tenantId, restorer.wholeBytesMax)) {
      if (!this.matchesAllKeys) {
        for (const index of indexes) {
          if (index.definition.db === item.db && index.covers(item.key)) affectedIndexes.add(index);
        }
      }
      const { expireAtMs = Infinity } = item;
      if (expireAtMs <= Date.now()) this.#tally.expired++;
      else await restorer.put(item);
    }
    await restorer.finish();
    for (const { definition } of affectedIndexes) this.indexes.push(definition);
  }
}
