import { createHash, randomBytes } from "node:crypto";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import process from "node:process";
import { messageOf } from "../../src/base/errors.ts";
import { OPCODE } from "../../src/commands/rdb/value.ts";
import { writeString } from "../../src/commands/rdb/writer.ts";
import { UNITS_PER_MS } from "../../src/commands/tenants/work.ts";
import { COMMAND_UNITS_MAX } from "../../src/constants.ts";
import { type Fill, NewDirectory } from "../../src/node/restores/new_directory.ts";
import { KEYS_CACHE_BYTES } from "../../src/node/restores/restore.ts";
import { savedKeys } from "../../src/node/restores/saved_keys.ts";
import { type SavedTenant, savedTenant } from "../../src/node/restores/saved_tenant.ts";
import { ConnectionError, type Pipeline, type RespClient } from "../client/resp_client.ts";
import { readInfo } from "../client/retry.ts";
import { connectTo, type ServerAddress } from "../client/server_address.ts";
import { enterTenant } from "../client/tenant.ts";
import { askToContinue } from "../confirm.ts";
import { Progress } from "../data/progress.ts";
import { Restorer } from "../data/restorer.ts";
import { keyCount, Tally } from "../data/tally.ts";
import { routedPipeline } from "../shards/key_router.ts";
import { ShardAdmin } from "../shards/shard_admin.ts";
import { callTenant, listTenants, listTenantsOfShards } from "../tenants/admin_client.ts";
import { credentialLines, issueCredentials } from "../tenants/credentials.ts";
import { restoreIndexes } from "./restore_indexes.ts";
import { placeTemporary } from "./restore_placement.ts";
import { type BackupSource, type RestoreChoice, restoreSource } from "./source.ts";
import { timeText } from "./texts.ts";

export interface TenantRestoreOptions {
  readonly name: string;
  readonly address: ServerAddress;
  /** Whether an existing tenant may be replaced without a question. */
  readonly isConfirmed: boolean;
}

/** Opens the directory of each restored shard in turn. */
type ForEachShard = (use: Fill) => Promise<void>;

/**
 * Replaces a tenant of a running cluster with its state in a backup. The data is loaded into a
 * temporary tenant, and TENANT REPLACE switches to that tenant only if all data was accepted.
 */
export class TenantRestore {
  readonly #options: TenantRestoreOptions;
  readonly #progress = new Progress();
  readonly #tally = new Tally((line) => this.#progress.warn(line));
  /** The name prefix that the temporary tenants of all restores of this tenant share. */
  readonly #temporaryPrefix: string;
  /** The temporary tenant's name. It is unique, so a restore never switches to another's data. */
  readonly #temporaryName: string;
  /** The connections that send the data to the temporary tenant. */
  #loader: Pipeline | undefined;
  #indexLines: readonly string[] = [];
  #isInterrupted = false;

  constructor(options: TenantRestoreOptions) {
    this.#options = options;
    const { name } = options;
    const hash = createHash("sha256").update(name).digest("hex").slice(0, 8);
    this.#temporaryPrefix = `${name.slice(0, 32)}.restoring-${hash}`;
    this.#temporaryName = this.#temporaryPrefix + randomBytes(4).toString("hex");
  }

  /** Prints the result. Throws if the restore fails. */
  async run(source: BackupSource, choice: RestoreChoice): Promise<void> {
    const { name } = this.#options;
    const target = await this.#withConnection((client) => this.#checkTarget(client));
    const directory = mkdtempSync(join(tmpdir(), "balsa-restore-"));
    const removeDirectory = (): void => rmSync(directory, { recursive: true, force: true });
    process.once("exit", removeDirectory);
    try {
      const data = join(directory, "data");
      let saved: SavedTenant | undefined;
      // `from` and `target` are cluster IDs. `shard` is set if only one of several was restored.
      const { timeMs, from, shard, shards } = await restoreSource(
        source,
        data,
        { ...choice, target },
        this.#progress,
        ({ storage }) => Promise.resolve(void (saved ??= savedTenant(storage, name))),
      );
      if (shard !== undefined) {
        throw new Error("the tenant would lose its keys on all other shards: add --key '*'");
      }
      await this.#replace(saved!, async (use) => {
        for (const { path } of shards ?? [{ path: data }]) {
          const options = { path, driver: choice["sqlite-driver"], cacheBytes: KEYS_CACHE_BYTES };
          await NewDirectory.reopen(options, use);
        }
      });
      const origin = from === target ? "" : ` from cluster ${from}`;
      const summary = `tenant ${name} restored${origin}: ${keyCount(this.#tally.keys)} of ` +
        `${timeText(timeMs)} (${this.#progress.seconds} s)`;
      console.log([summary, ...this.#tally.lines(), ...this.#indexLines].join("\n"));
    } finally {
      this.#progress.clear();
      process.off("exit", removeDirectory);
      removeDirectory();
    }
  }

  /** Each step has its own connection, since the server may close an idle one. */
  async #withConnection<T>(step: (client: RespClient) => Promise<T>): Promise<T> {
    const client = await connectTo(this.#options.address);
    try {
      return await step(client);
    } finally {
      client.close();
    }
  }

  /** Returns the id of the cluster, if the user may and wants to replace the tenant. */
  async #checkTarget(client: RespClient): Promise<string | undefined> {
    const { name, address, isConfirmed } = this.#options;
    const existing = (await listTenantsOfShards(client, address)).find((each) =>
      each.name === name
    );
    const info = await readInfo(client, "raft");
    if (existing !== undefined && !isConfirmed) {
      const effect = `replaces tenant ${name} with its ${keyCount(Number(existing.keys))}`;
      if (!process.stdin.isTTY) throw new Error(`this ${effect}: add --yes to confirm`);
      console.error(`This ${effect}.`);
      if (!await askToContinue(process.stderr)) throw new Error("nothing was changed");
    }
    return info.raft_cluster_id;
  }

  /** Fills the temporary tenant, and switches to it. */
  async #replace(saved: SavedTenant, forEachShard: ForEachShard): Promise<void> {
    process.once("SIGINT", this.#onInterrupt).once("SIGTERM", this.#onInterrupt);
    try {
      await this.#withConnection((client) => this.#load(client, saved, forEachShard))
        .catch((cause) => Promise.reject(this.#loadError(cause)))
        .finally(() => this.#loader?.close());
      this.#progress.clear();
      await this.#withConnection((client) => this.#switchToTemporary(client, saved));
    } catch (error) {
      const name = this.#temporaryName;
      const remedy = `Repeat the restore, or clean up with: balsa tenant remove ${name}`;
      await this.#withConnection((client) => this.#removeTenantsWithPrefix(client, name))
        .catch(() => this.#progress.warn(remedy));
      throw error;
    } finally {
      process.off("SIGINT", this.#onInterrupt).off("SIGTERM", this.#onInterrupt);
    }
  }

  readonly #onInterrupt = (): void => {
    this.#isInterrupted = true;
    this.#loader?.close();
  };

  #loadError(cause: unknown): Error {
    const hint = cause instanceof ConnectionError
      ? " (a second restore of the same tenant also ends the first)"
      : "";
    const reason = this.#isInterrupted ? "interrupted" : messageOf(cause) + hint;
    return new Error(`${reason}; tenant ${this.#options.name} was not changed`, { cause });
  }

  /** An interruption does not cancel these steps, so the cleanup always finds the tenant. */
  async #addTemporary(client: RespClient, saved: SavedTenant): Promise<void> {
    const { name, address } = this.#options;
    const temporary = this.#temporaryName;
    await this.#removeTenantsWithPrefix(client, this.#temporaryPrefix);
    const workMs = COMMAND_UNITS_MAX / UNITS_PER_MS;
    const limits = ["max-indexes", saved.indexes.length, "max-work", workMs];
    await callTenant(client, ["ADD", temporary, ...limits.map(String)]);
    const warn = (line: string): void => this.#progress.warn(line);
    await ShardAdmin.ifSharded(
      address,
      (admin) => placeTemporary(admin, { name, temporary, saved, warn }),
    );
  }

  async #load(client: RespClient, saved: SavedTenant, forEachShard: ForEachShard): Promise<void> {
    const { address } = this.#options;
    const { id, indexes, libraries } = saved;
    await this.#addTemporary(client, saved);
    await enterTenant(client, address.password, this.#temporaryName);
    const loader = this.#loader = await routedPipeline(client, address, this.#temporaryName);
    if (this.#isInterrupted) loader.close();
    const restorer = await Restorer.open(loader, this.#tally, /* replaces */ true);
    // Create the indexes first, so that they are complete as soon as the last key is loaded.
    const { lines, isRefused } = await restoreIndexes(loader, indexes, /* creates */ true);
    if (isRefused) throw new Error(lines.join("; "));
    this.#indexLines = lines;
    await loader.callAll([["SELECT", "0"]]);
    this.#progress.beginPhase();
    for (const code of libraries) {
      const content = String.fromCharCode(OPCODE.function) + writeString(code);
      await restorer.put({ kind: "function", content });
    }
    await forEachShard(async ({ storage }) => {
      for (const item of savedKeys(storage, "*", /* db */ undefined, id, restorer.wholeBytesMax)) {
        if ((item.expireAtMs ?? Infinity) <= Date.now()) this.#tally.expired++;
        else await restorer.put(item);
        this.#progress.update(undefined, keyCount(this.#tally.keys));
      }
      await restorer.finish();
    });
    if (!this.#tally.isComplete) throw new Error("the cluster has refused some of the data");
  }

  async #switchToTemporary(client: RespClient, { parameters }: SavedTenant): Promise<void> {
    const { name, address } = this.#options;
    const existing = (await listTenants(client)).find((each) => each.name === name);
    const [loaded] = await listTenantsOfShards(client, address, this.#temporaryName);
    const usedBytes = Number(loaded["used-memory"]);
    // The limit of a spread tenant applies to each shard.
    const limitBytes = Number(existing?.maxmemory) *
      Number(loaded.shard === "spread" ? loaded.shards : 1);
    if (existing === undefined) {
      const credentials = await issueCredentials(client, address, ["ADD", name, ...parameters]);
      console.log(`tenant ${name} is created, with a new password:`);
      console.log(credentialLines(credentials).join("\n"));
    }
    await callTenant(client, ["REPLACE", name, this.#temporaryName]);
    if (usedBytes > (limitBytes || Infinity)) {
      this.#progress.warn(
        `warning: its ${usedBytes} bytes exceed its maxmemory, so keys are evicted or writes ` +
          `are refused (balsa tenant set ${name} --maxmemory)`,
      );
    }
  }

  async #removeTenantsWithPrefix(client: RespClient, prefix: string): Promise<void> {
    for (const { name } of await listTenants(client)) {
      if (name.startsWith(prefix)) await callTenant(client, ["REMOVE", name]);
    }
  }
}
