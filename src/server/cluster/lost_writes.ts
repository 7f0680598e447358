import { Buffer } from "node:buffer";
import { type Bytes, utf8Encode } from "../../base/bytes.ts";
import { CHANGE_SETTINGS, SETTINGS_NAME } from "../../commands/config/change.ts";
import type { DataCommand } from "../../commands/command.ts";
import { hasLossMark } from "../../raft/recovery.ts";
import type { Entry } from "../../raft/types.ts";
import type { RedisOperations } from "../../storage/redis_operations.ts";
import { ErrorReply, type Reply } from "../../resp/reply.ts";
import {
  LOST_WRITES,
  type LostWrites,
  lostWritesIn,
  lostWritesNames,
} from "../../storage/metadata/lost_writes.ts";
import type { SettingsTable } from "../../storage/metadata/settings.ts";

/** Runs a command of this node through the log. */
type RunStep = (command: DataCommand, argv: readonly Bytes[]) => Promise<Reply>;

/** The cluster's records of lost writes. They are replicated, so that every leader has them. */
export class LostWritesRecords {
  readonly #settings: SettingsTable;
  readonly #runStep: RunStep;

  constructor(settings: SettingsTable, runStep: RunStep) {
    this.#settings = settings;
    this.#runStep = runStep;
  }

  get all(): readonly LostWrites[] {
    return lostWritesIn(this.#settings);
  }

  /** Records a loss. Idempotent. Resolves to the error if it fails. */
  add(lost: LostWrites): Promise<ErrorReply | undefined> {
    return this.#changeSettings(recordOf(lost));
  }

  /** Removes all records that this node has applied. Resolves as `add` does. */
  async clear(): Promise<ErrorReply | undefined> {
    const names = lostWritesNames(this.#settings);
    if (names.length === 0) return undefined;
    return await this.#changeSettings(names.flatMap((name) => [name, ""]));
  }

  async #changeSettings(pairs: readonly Bytes[]): Promise<ErrorReply | undefined> {
    const reply = await this.#runStep(CHANGE_SETTINGS, [SETTINGS_NAME, ...pairs]);
    return reply instanceof ErrorReply ? reply : undefined;
  }
}

/** The first byte of the no-op with which a recovered node continues without its cluster. */
const RECOVERY_MARK = 0xfe;

/** The data of a recovered node's no-op entry: RECOVERY_MARK, then the time of the recovery. */
export function recoveryData(wallMs: number): Uint8Array {
  const data = Buffer.alloc(1 + Float64Array.BYTES_PER_ELEMENT);
  data[0] = RECOVERY_MARK;
  data.writeDoubleBE(wallMs, 1);
  return data;
}

/**
 * Applies a no-op entry. A no-op that records a loss of writes, or a recovery, starts a new
 * timeline (a new range of client-visible positions). Returns whether this one did.
 */
export function applyNoop(entry: Entry, ops: RedisOperations, settings: SettingsTable): boolean {
  const { index, data } = entry;
  if (hasLossMark(entry)) {
    settings.set(...recordOf({ node: 0, from: index }));
    settings.timelines.start(ops, index);
  } else if (data[0] === RECOVERY_MARK) {
    settings.timelines.start(ops, index, Buffer.from(data).readDoubleBE(1));
  } else return false;
  return true;
}

/** The name and value of a record. Of possible losses, only the last one is kept. */
function recordOf(lost: LostWrites): [name: Bytes, value: Bytes] {
  const name = lost.to === undefined ? "possibly" : `${lost.node} ${lost.from}`;
  return [LOST_WRITES + name, utf8Encode(JSON.stringify(lost))];
}
