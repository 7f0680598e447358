import { type Bytes, utf8Decode, utf8Encode } from "../../base/bytes.ts";
import { CHANGE_SETTINGS, SETTINGS_NAME } from "../../commands/config/change.ts";
import type { DataCommand } from "../../commands/command.ts";
import { ErrorReply, type Reply } from "../../resp/reply.ts";
import {
  LOST_WRITES,
  type LostWrites,
  lostWritesNames,
} from "../../storage/metadata/lost_writes.ts";
import type { SettingsTable } from "../../storage/metadata/settings.ts";

/** Runs a command of this node through the log. */
type RunStep = (command: DataCommand, argv: readonly Bytes[]) => Promise<Reply>;

/** The losses that a cluster knows of. They are part of the state, so that every leader has them. */
export class LostWritesRecords {
  readonly #settings: SettingsTable;
  readonly #runStep: RunStep;

  constructor(settings: SettingsTable, runStep: RunStep) {
    this.#settings = settings;
    this.#runStep = runStep;
  }

  get all(): readonly LostWrites[] {
    return lostWritesNames(this.#settings).map((name) => this.#settings.find(name))
      // Before version 8, a cleared record stays, without a value.
      .flatMap((text) => text ? JSON.parse(utf8Decode(text)) as LostWrites : []);
  }

  /** Records a loss, once however often it is called. Resolves to the error if it fails. */
  add(lost: LostWrites): Promise<ErrorReply | undefined> {
    return this.#change(recordOf(lost));
  }

  /** Removes all records that this node has applied. Resolves as `add` does. */
  async clear(): Promise<ErrorReply | undefined> {
    const names = lostWritesNames(this.#settings);
    return names.length === 0 ? undefined : await this.#change(names.flatMap((name) => [name, ""]));
  }

  async #change(pairs: readonly Bytes[]): Promise<ErrorReply | undefined> {
    const reply = await this.#runStep(CHANGE_SETTINGS, [SETTINGS_NAME, ...pairs]);
    return reply instanceof ErrorReply ? reply : undefined;
  }
}

/** The name and value of a record. Of possible losses, only the last one is kept. */
export function recordOf(lost: LostWrites): [name: Bytes, value: Bytes] {
  const name = lost.to === undefined ? "possibly" : `${lost.node} ${lost.from}`;
  return [LOST_WRITES + name, utf8Encode(JSON.stringify(lost))];
}
