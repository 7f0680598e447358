import { SETTINGS_NAME } from "../../commands/config/change.ts";
import type { ConfigStore } from "../../commands/config/store.ts";
import { COMMAND_MEMORY_IN_EFFECT, commandMemoryBytes } from "../../commands/memory_limit.ts";
import { memberIds } from "../../raft/membership.ts";
import type { NodeId, RaftCore } from "../../raft/types.ts";
import { SINCE } from "../../state_versions.ts";
import type { SettingsTable } from "../../storage/metadata/settings.ts";
import type { StateVersions } from "../cluster/state_versions.ts";
import type { Writes } from "./writes.ts";

/** With less, the commands that raise the limit again might be refused. */
const BYTES_MIN = 1024 * 1024;

export interface CommandLimitOptions {
  readonly raft: RaftCore;
  readonly config: Pick<ConfigStore, "follow">;
  readonly settings: SettingsTable;
  readonly versions: StateVersions;
  readonly writes: Writes;
  readonly self: NodeId;
  /** What this node can give a command; absent: no limit. */
  readonly ownBytes: number | undefined;
  readonly schedule: () => void;
}

/**
 * Keeps the cluster's limit for the memory of a command in the log: the configured one, or else
 * what the smallest member can give.
 */
export class CommandLimit {
  /** What this node can give a command; undefined: any amount. */
  readonly ownBytes: number | undefined;
  readonly #options: CommandLimitOptions;
  /** What each node has reported last. A node that is down keeps its value. */
  readonly #reported = new Map<NodeId, number>();
  #configuredBytes = 0;
  #isLeader = false;
  /** What this leader has proposed last, applied or not. */
  #proposedBytes: number | undefined;
  #isDue = false;

  constructor(options: CommandLimitOptions) {
    this.#options = options;
    this.ownBytes = options.ownBytes;
    this.#reported.set(options.self, this.ownBytes ?? Infinity);
    options.config.follow("command-memory-limit", (bytes) => {
      this.#configuredBytes = bytes === "0" ? 0 : Math.max(BYTES_MIN, Number(bytes));
      this.review();
    });
  }

  /** The limit in effect. Until the log has one, requests to this node have this node's. */
  get bytes(): number {
    const bytes = commandMemoryBytes(this.#options.settings);
    return bytes === Infinity ? this.#configuredBytes || (this.ownBytes ?? Infinity) : bytes;
  }

  reported(node: NodeId, bytes: number): void {
    this.#reported.set(node, bytes);
    this.review();
  }

  roleChanged(isLeader: boolean): void {
    this.#isLeader = isLeader;
    this.#proposedBytes = undefined;
    this.review();
  }

  /** Has the next turn compute the limit again, as the members may have changed. */
  review(): void {
    this.#isDue = this.#isLeader;
    if (this.#isDue && this.#wanted() !== undefined) this.#options.schedule();
  }

  /** Proposes another limit if one is due. Returns false if it must try again. */
  propose(): boolean {
    const { versions, writes } = this.#options;
    if (!this.#isDue || versions.upcoming < SINCE.commandMemoryLimit) return true;
    const bytes = this.#wanted();
    if (bytes !== undefined) {
      const words = [SETTINGS_NAME, COMMAND_MEMORY_IN_EFFECT, String(bytes)];
      if (!writes.proposeOwn(words, SINCE.replicatedSettings)) return false;
      this.#proposedBytes = bytes;
    }
    this.#isDue = false;
    return true;
  }

  /** The limit that the log should get; undefined if it has the right one. */
  #wanted(): number | undefined {
    const { raft, settings } = this.#options;
    const present = this.#proposedBytes ?? commandMemoryBytes(settings);
    // A member that has not reported may be the reason for the present limit.
    const smallest = memberIds(raft.status().configuration)
      .reduce((bytes, id) => Math.min(bytes, this.#reported.get(id) ?? present), Infinity);
    const bytes = this.#configuredBytes || smallest;
    return bytes === present ? undefined : bytes;
  }
}
