import type { Bytes } from "../../base/bytes.ts";
import { LIBRARIES_BYTES_MAX, SCRIPT_TEXTS_BYTES_MAX } from "../../constants.ts";
import type { ErrorReply, Reply } from "../../resp/reply.ts";
import { scopedName, splitScopedName, type TenantId } from "../../storage/databases.ts";
import type { RowsTable } from "../../storage/metadata/rows_table.ts";
import { IdleScripts } from "./idle_scripts.ts";
import { Libraries } from "./library.ts";
import { LuaEngine } from "../../scripting/lua_engine.ts";
import { ScriptsTable } from "../../storage/metadata/scripts.ts";
import type { Command, LocalCommand, RunnableCommand } from "../command.ts";
import type { ClientView } from "../client_view.ts";

/** Receives the commands that scripts call for clients of this node. */
export interface CallObserver {
  /** The client whose command is running. */
  caller: ClientView | undefined;
  /** Called before a command runs. */
  onCallStart(): void;
  /** Called after a command ran. `db` is the script's selected database at that time. */
  onCallEnd(command: RunnableCommand, argv: readonly Bytes[], db: number, reply: Reply): void;
  /** Called when a command was refused. `command` is undefined if there is no such command. */
  onCallRefused(command: Command | undefined, reply: ErrorReply): void;
  /** Ends buffering: the calls so far are final, so a buffering observer passes them on. */
  release(): void;
}

/** The final receiver of the calls, directly or from a buffering observer. */
export interface CallOutlet extends CallObserver {
  /** Called for a command that ran for `durationMs`. */
  report(
    command: RunnableCommand,
    argv: readonly Bytes[],
    db: number,
    durationMs: number,
    reply: Reply,
  ): void;
}

/** The side effects of scripts, other than changes of data. */
export interface ScriptOutlets {
  /**
   * Sends a message to the subscribers on this node. Each node runs the script and serves its own
   * subscribers. `isForAll`: the message also goes to the other shards.
   */
  publish(
    tenant: TenantId,
    space: "channel" | "shard",
    channel: Bytes,
    message: Bytes,
    isForAll?: boolean,
  ): void;
  /** redis.log; `level` is Redis's, 0 (debug) to 3 (warning). */
  log(level: number, text: Bytes): void;
  /** Runs a command that describes this node, for a script that runs as a read. */
  runLocal?(client: ClientView, command: LocalCommand, argv: readonly Bytes[]): Reply;
  /** A script in the log has asked for the subscribers of a channel. */
  onSubscriberCountRequest?(tenant: TenantId, name: Bytes): void;
  /** Undefined when nobody observes the calls. */
  readonly calls?: CallOutlet;
}

const NO_OUTLETS: ScriptOutlets = { publish: () => {}, log: () => {} };

/** The Lua engine. The process shares one, as a run leaves no state in it. */
let engine: LuaEngine | undefined;

/**
 * Everything that scripts need on one node besides the keyspace: the script cache, the function
 * libraries of each tenant, the Lua engine, and the outlets for side effects.
 */
export class ScriptSurroundings {
  readonly table: ScriptsTable;
  readonly idleScripts: IdleScripts = new IdleScripts();
  readonly #libraryTable: RowsTable;
  readonly #libraries = new Map<TenantId, Libraries>();
  outlets: ScriptOutlets = NO_OUTLETS;
  /** See LuaEngine. */
  onAllocate: (bytes: number) => boolean = () => true;
  /**
   * The texts of scripts that ran on this node by EVAL_RO, keyed by tenant-scoped SHA-1. They are
   * not in the log, so other nodes don't know them.
   */
  readonly #localScripts = new Map<Bytes, Bytes>();
  #localScriptBytes = 0;

  constructor(table: ScriptsTable, libraryTable: RowsTable) {
    this.table = table;
    this.#libraryTable = libraryTable;
    libraryTable.onLoaded = () => this.#libraries.clear();
  }

  librariesOf(tenant: TenantId): Libraries {
    return this.#libraries.getOrInsertComputed(tenant, this.#makeLibraries);
  }

  readonly #makeLibraries = (tenant: TenantId): Libraries =>
    new Libraries(tenant, this.#libraryTable, () => {
      this.#evictLibraries(tenant);
      return this.engine;
    });

  /**
   * Evicts the registered functions of other tenants while the total exceeds the limit. As after a
   * restart, their code registers the functions again at the next use.
   */
  #evictLibraries(current: TenantId): void {
    let bytes = this.registeredBytes;
    for (const [tenant, { registeredBytes }] of this.#libraries) {
      if (bytes <= LIBRARIES_BYTES_MAX) return;
      if (tenant === current) continue;
      this.#libraries.delete(tenant);
      bytes -= registeredBytes;
    }
  }

  /** The memory of the Lua engine. */
  get engineBytes(): number {
    return engine?.memoryBytes ?? 0;
  }

  /** The memory of the scripts of all tenants, and of Lua. */
  get bytes(): number {
    return this.table.bytes + this.#localScriptBytes + this.engineBytes;
  }

  /** The memory of the functions that the libraries of all tenants have registered. */
  get registeredBytes(): number {
    let bytes = 0;
    for (const libraries of this.#libraries.values()) bytes += libraries.registeredBytes;
    return bytes;
  }

  /** Frees the compiled scripts. Each is compiled again at its next run. */
  dropCompiled(): void {
    engine?.dropImages();
  }

  /** The Lua engine, which is created on first use. */
  get engine(): LuaEngine {
    engine ??= new LuaEngine();
    // All nodes of one process share the engine, so set this node's callback at each use.
    engine.onAllocate = this.onAllocate;
    return engine;
  }

  /** Returns the text of a script that the cluster knows, or that ran on this node by EVAL_RO. */
  findIncludingLocal(tenant: TenantId, sha1: Bytes): Bytes | undefined {
    return this.table.find(tenant, sha1) ?? this.#localScripts.get(scopedName(tenant, sha1));
  }

  /** Caches a script of EVAL_RO on this node only, and evicts the oldest ones above the limit. */
  cacheLocally(tenant: TenantId, sha1: Bytes, text: Bytes): void {
    const isKnown = this.findIncludingLocal(tenant, sha1) !== undefined;
    if (isKnown || text.length > SCRIPT_TEXTS_BYTES_MAX) return;
    this.#localScripts.set(scopedName(tenant, sha1), text);
    this.#localScriptBytes += text.length;
    for (const [oldest, { length }] of this.#localScripts) {
      if (this.#localScriptBytes <= this.table.bytesMax || this.#localScripts.size === 1) break;
      this.#localScripts.delete(oldest);
      this.#localScriptBytes -= length;
    }
  }

  /** Removes all scripts of a tenant, for SCRIPT FLUSH. */
  clear(tenant: TenantId): void {
    this.table.clear(tenant);
    for (const [name, { length }] of this.#localScripts) {
      if (splitScopedName(name)[0] !== tenant) continue;
      this.#localScripts.delete(name);
      this.#localScriptBytes -= length;
    }
  }

  /** Removes the scripts and libraries of a removed tenant. */
  deleteTenant(tenant: TenantId): void {
    this.clear(tenant);
    this.librariesOf(tenant).clear();
    this.#libraries.delete(tenant);
  }
}
