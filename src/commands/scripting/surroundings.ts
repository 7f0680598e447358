import type { Bytes } from "../../base/bytes.ts";
import { SCRIPT_TEXTS_BYTES_MAX } from "../../constants.ts";
import type { ErrorReply, Reply } from "../../resp/reply.ts";
import type { RowsTable } from "../../storage/metadata/rows_table.ts";
import { Libraries } from "./library.ts";
import { LuaEngine } from "../../scripting/lua_engine.ts";
import { ScriptsTable } from "../../storage/metadata/scripts.ts";
import type { Command, RunnableCommand } from "../command.ts";
import type { ClientView } from "../client_view.ts";

/** Receives the commands that scripts call for clients of this node. */
export interface CallObserver {
  /** The client whose command is running. */
  caller: ClientView | undefined;
  /** Called before a command runs. */
  begins(): void;
  /** Called after a command ran. `db` is the script's selected database at that time. */
  ran(command: RunnableCommand, argv: readonly Bytes[], db: number, reply: Reply): void;
  /** Called when a command was refused. `command` is undefined if there is no such command. */
  refused(command: Command | undefined, reply: ErrorReply): void;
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

/** The effects of scripts besides changes of data. */
export interface ScriptOutlets {
  /**
   * Sends a message to the subscribers on this node. Each node runs the script and serves its own
   * subscribers.
   */
  publish(space: "channel" | "shard", channel: Bytes, message: Bytes): void;
  /** redis.log; `level` is Redis's, 0 (debug) to 3 (warning). */
  log(level: number, text: Bytes): void;
  /** Undefined when nobody observes the calls. */
  readonly calls?: CallOutlet;
}

const NOWHERE: ScriptOutlets = { publish: () => {}, log: () => {} };

/** The Lua engine. The process shares one, as a run leaves no state in it. */
let engine: LuaEngine | undefined;

/** What scripts need besides the data. */
export class ScriptSurroundings {
  readonly table: ScriptsTable;
  readonly libraries: Libraries;
  outlets: ScriptOutlets = NOWHERE;
  /**
   * The texts of scripts that ran on this node by EVAL_RO. They are not in the log, so other nodes
   * don't know them.
   */
  readonly #readHere = new Map<Bytes, Bytes>();
  #readHereBytes = 0;

  constructor(table: ScriptsTable, libraryTable: RowsTable) {
    this.table = table;
    this.libraries = new Libraries(libraryTable, () => this.engine);
  }

  /** The memory that Lua takes. */
  get engineBytes(): number {
    return engine?.memoryBytes ?? 0;
  }

  /** Starts on first use. */
  get engine(): LuaEngine {
    engine ??= new LuaEngine();
    return engine;
  }

  /** Returns the text of a script that the cluster knows, or that ran on this node by EVAL_RO. */
  findToRead(sha1: Bytes): Bytes | undefined {
    return this.table.find(sha1) ?? this.#readHere.get(sha1);
  }

  /** Stores a script that ran by EVAL_RO. */
  keepToRead(sha1: Bytes, text: Bytes): void {
    if (this.findToRead(sha1) !== undefined || text.length > SCRIPT_TEXTS_BYTES_MAX) return;
    this.#readHere.set(sha1, text);
    this.#readHereBytes += text.length;
    for (const [oldest, { length }] of this.#readHere) {
      if (this.#readHereBytes <= SCRIPT_TEXTS_BYTES_MAX) break;
      this.#readHere.delete(oldest);
      this.#readHereBytes -= length;
    }
  }

  /** Removes all scripts, for SCRIPT FLUSH. */
  clear(): void {
    this.table.clear();
    this.#readHere.clear();
    this.#readHereBytes = 0;
  }
}
