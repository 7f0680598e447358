import { Buffer } from "node:buffer";
import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type Bytes, utf8Decode } from "../../base/bytes.ts";
import { sleep, SYSTEM_CLOCK } from "../../base/clock.ts";
import { randomHex, SYSTEM_ENTROPY } from "../../base/entropy.ts";
import { messageOf } from "../../base/errors.ts";
import type { Logger } from "../../base/log.ts";
import type { OptionalServices } from "../../base/optional_services.ts";
import type {
  ExistingKeyPolicy,
  KeyChoice,
  KeyRestores,
  RestoreState,
} from "../../listeners/console/restore_state.ts";
import type { Access } from "../../listeners/http/auth.ts";
import { HttpProblem } from "../../listeners/http/types.ts";
import type { SelfCommand } from "../../runtime/self_command.ts";
import type { BackupLocation, ServeConfig } from "../../server/config.ts";
import { MOMENT_RULE, parseMoment } from "./given_moment.ts";
import { KeyWriter, type KeyWriterOptions } from "./key_writer.ts";
import { ReaderProcess } from "./reader_process.ts";
import type { RestoreTask } from "./task.ts";

const SERVICE = "key restores";
/** The prefix of the directories for the restored data. */
export const DIRECTORY_PREFIX = "restored-keys-";
/** This file exists while keys are written. */
const MARKER_FILE = "writing.json";
/** The restored data are deleted if the user does not confirm the restore within this time. */
const CONFIRM_TIMEOUT_MS = 15 * 60_000;

export interface KeyRestorerOptions extends KeyWriterOptions {
  /** How to start this program. */
  readonly program: SelfCommand;
  readonly place: BackupLocation;
  /** The id of this node's cluster, whose backup is the default. */
  readonly clusterId: () => string | undefined;
  /** The shard that owns a key; undefined if it is this one. */
  readonly shardOf?: (db: number, key: Bytes) => string | undefined;
  /** The value of `command-memory-limit`. */
  readonly commandMemoryBytes: () => number;
  /** The node's data directory. */
  readonly data: string;
  readonly driver: ServeConfig["sqliteDriver"];
  readonly logger: Logger;
  readonly services: OptionalServices;
}

/**
 * Restores keys into the running cluster. A child process reads the backup, so that the work uses
 * neither the event loop nor the memory of the node. The keys are written through the node like any
 * client's.
 *
 * A node runs one restore at a time. It passes through the phases "reading" (after `find`), "found"
 * (until the user confirms it) and "writing" (after `write`).
 */
export class KeyRestorer implements KeyRestores {
  readonly #options: KeyRestorerOptions;
  readonly #writer: KeyWriter;
  #state: RestoreState;
  #reader: ReaderProcess | undefined;
  #access: () => Access = () => "none";

  constructor(options: KeyRestorerOptions) {
    this.#options = options;
    this.#writer = new KeyWriter(options);
    this.#state = options.services.run(SERVICE, () => this.#removeLeftovers()) ??
      { id: "", phase: "none" };
  }

  get state(): RestoreState {
    return this.#state;
  }

  find({ key, db, at, cluster, chain }: KeyChoice, access: () => Access): HttpProblem | undefined {
    const { services } = this.#options;
    if (services.isStopped(SERVICE)) return STOPPED;
    if (this.#isActive) return new HttpProblem(409, "ERR another restore is in progress");
    const until = at === undefined ? "latest" : parseMoment(at, SYSTEM_CLOCK.wallMs());
    if (until === undefined) return new HttpProblem(400, `ERR at ${MOMENT_RULE}`);
    const id = randomHex(SYSTEM_ENTROPY, 4);
    const begun = new Date(SYSTEM_CLOCK.wallMs()).toISOString();
    this.#state = { id, phase: "reading", begun, key: utf8Decode(key), db, at, cluster, share: 0 };
    this.#access = access;
    const { data, clusterId } = this.#options;
    void services.runAsync(SERVICE, () =>
      this.#run({
        ...taskOf(this.#options, join(data, DIRECTORY_PREFIX + id)),
        selection: { until, cluster, chain, target: clusterId() },
        pattern: key,
        // JSON has no infinity.
        limitBytes: Math.min(this.#options.commandMemoryBytes(), Number.MAX_SAFE_INTEGER),
        db,
      }));
    return undefined;
  }

  write(id: string, existing: ExistingKeyPolicy, access: () => Access): HttpProblem | undefined {
    if (this.#state.id !== id || this.#state.phase !== "found") return NOT_FOUND;
    this.#access = access;
    const written = { keys: 0, kept: 0, refused: 0 };
    this.#update({ phase: "writing", existing, written, problems: [] });
    this.#markWriting();
    this.#reader?.sendOrder("write");
    return undefined;
  }

  cancel(id: string): HttpProblem | undefined {
    if (this.#state.id !== id || !this.#isActive) return NOT_ACTIVE;
    this.#end("cancelled");
    return undefined;
  }

  /** Ends the child process. An interrupted write phase is reported after the next start. */
  async stop(): Promise<void> {
    await this.#reader?.end();
  }

  get #isActive(): boolean {
    return ["reading", "found", "writing"].includes(this.#state.phase);
  }

  #update(changes: Partial<RestoreState>): void {
    this.#state = { ...this.#state, ...changes };
  }

  #end(phase: "done" | "cancelled" | "failed", error?: string): void {
    if (!this.#isActive) return;
    this.#update({ phase, error });
    const { written } = this.#state;
    const { logger } = this.#options;
    if (written !== undefined) logger.info("key restore ended", { phase, ...written });
    void this.#reader?.end();
  }

  async #run(task: RestoreTask): Promise<void> {
    const { id } = this.#state;
    const isCurrent = () => this.#state.id === id && this.#isActive;
    let reader: ReaderProcess | undefined;
    try {
      mkdirSync(task.path, { mode: 0o700 });
      reader = this.#reader = new ReaderProcess(this.#options.program, {
        ...task,
        path: join(task.path, "data"),
      });
      for await (const message of reader.messages()) {
        if (isCurrent()) await this.#handle(message, isCurrent);
        if (!isCurrent()) break;
      }
    } catch (error) {
      if (isCurrent()) this.#end("failed", messageOf(error));
    }
    await this.#writer.dropIncomplete();
    await reader?.end();
    if (this.#reader === reader) this.#reader = undefined;
    rmSync(task.path, { recursive: true, force: true, maxRetries: 10 });
  }

  /**
   * Handles a message of the child process: see task.ts. `isCurrent` is false once this restore has
   * ended.
   */
  async #handle([kind, ...values]: readonly Bytes[], isCurrent: () => boolean): Promise<void> {
    const state = this.#state;
    switch (kind) {
      case "reading":
        return this.#update({ share: Number(values[0]) });
      case "names": {
        const foundSoFar = state.found ?? NOTHING_FOUND;
        const { found, versions } = await this.#writer.lookUp(foundSoFar, values, this.#access());
        if (isCurrent()) this.#update({ share: 1, found });
        return this.#reader?.sendOrder("next", versions);
      }
      case "found": {
        const [index, timeMs, expired] = values.map(Number);
        const moment = { index, time: new Date(timeMs).toISOString() };
        const found = { ...state.found ?? NOTHING_FOUND, expired };
        this.#update({ phase: found.keys === 0 ? "done" : "found", moment, found });
        void this.#cancelIfUnconfirmed(state.id);
        return;
      }
      case "values":
      case "part": {
        const { existing = "keep", written } = state;
        const result = await this.#writer[kind === "part" ? "writePart" : "write"](
          values,
          existing,
          this.#access(),
          isCurrent,
        );
        // The written keys are reported after a cancellation too.
        if (this.#state.id !== state.id) return;
        this.#update({
          written: {
            keys: written!.keys + result.keys,
            kept: written!.kept + result.kept,
            refused: written!.refused + result.refused,
          },
          problems: [...state.problems ?? [], ...result.problems].slice(0, PROBLEMS_MAX),
        });
        if (result.failure !== undefined) return this.#end("failed", result.failure);
        return this.#reader?.sendOrder("next", result.answer);
      }
      case "end":
        return this.#end("done");
      default:
        return this.#end("failed", utf8Decode(values[0] ?? ""));
    }
  }

  async #cancelIfUnconfirmed(id: string): Promise<void> {
    await sleep(SYSTEM_CLOCK, CONFIRM_TIMEOUT_MS);
    if (this.#state.id !== id || this.#state.phase !== "found") return;
    this.#end("cancelled", "the restore was not confirmed in time");
  }

  /** Records that keys are being written, in case this node crashes meanwhile. */
  #markWriting(): void {
    const { data, logger } = this.#options;
    const path = join(data, DIRECTORY_PREFIX + this.#state.id, MARKER_FILE);
    try {
      writeFileSync(path, JSON.stringify(this.#state), { mode: 0o600 });
    } catch (error) {
      logger.warn("cannot write the marker file of a key restore", { error: String(error) });
    }
  }

  /**
   * Removes the directories that an earlier run of this node has left. Returns the state of a
   * restore that was interrupted while it wrote keys, if there is one.
   */
  #removeLeftovers(): RestoreState {
    const { data } = this.#options;
    let state: RestoreState = { id: "", phase: "none" };
    for (const name of readdirSync(data).filter((each) => each.startsWith(DIRECTORY_PREFIX))) {
      try {
        const saved: RestoreState = JSON.parse(readFileSync(join(data, name, MARKER_FILE), "utf8"));
        const error =
          "the node stopped meanwhile: only some keys were restored. Restore them again";
        state = { ...saved, phase: "failed", written: undefined, error };
      } catch {
        // The restore was not writing yet.
      }
      rmSync(join(data, name), { recursive: true, force: true, maxRetries: 10 });
    }
    return state;
  }
}

/** The part of a task that says where the backup is, and where its data go. */
export function taskOf(
  { place: { keys = [], ...place }, driver }: KeyRestorerOptions,
  path: string,
): Pick<RestoreTask, "place" | "secrets" | "path" | "driver"> {
  return { place, secrets: keys.map((each) => Buffer.from(each).toString("hex")), path, driver };
}

const PROBLEMS_MAX = 10;
const NOTHING_FOUND = { keys: 0, existing: 0, forbidden: 0, expired: 0, first: [] };
const NOT_FOUND = new HttpProblem(409, "ERR there are no keys of this restore to write");
const STOPPED = new HttpProblem(
  503,
  "ERR restores of keys have stopped after an error: restart the node, or use balsa restore",
);
const NOT_ACTIVE = new HttpProblem(409, "ERR this restore is not in progress");
