import type { ConfigStore } from "../../commands/config/store.ts";
import { commandMemoryBytes } from "../../commands/memory_limit.ts";
import { memberIds } from "../../raft/membership.ts";
import type { NodeId, RaftCore } from "../../raft/types.ts";
import type { SettingsTable } from "../../storage/metadata/settings.ts";

/** The lowest configurable limit. A lower one might refuse the command that raises it again. */
const BYTES_MIN = 1024 * 1024;

export interface CommandLimitOptions {
  readonly raft: RaftCore;
  readonly config: Pick<ConfigStore, "follow">;
  readonly settings: SettingsTable;
  readonly self: NodeId;
  /** The memory that this node can afford for one command. Undefined: no limit. */
  readonly ownBytes: number | undefined;
}

/**
 * Maintains the replicated limit for the memory of one command: the configured value, or else the
 * most that the smallest member can afford. The limit is replicated because every node must refuse
 * the same commands. Members report what they can afford, and the leader logs `wantedBytes`.
 */
export class CommandLimit {
  /** The memory that this node can afford for one command. Undefined: no limit. */
  readonly ownBytes: number | undefined;
  /** Called when `wantedBytes` may have changed. */
  review: () => void = () => {};
  readonly #options: CommandLimitOptions;
  /** The last report of each node. A node that is down keeps its value. */
  readonly #reportedBytes = new Map<NodeId, number>();
  /** The setting `command-memory-limit`; 0 if the limit is derived from the members' reports. */
  #configuredBytes = 0;

  constructor(options: CommandLimitOptions) {
    this.#options = options;
    this.ownBytes = options.ownBytes;
    this.#reportedBytes.set(options.self, this.ownBytes ?? Infinity);
    options.config.follow("command-memory-limit", (bytes) => {
      this.#configuredBytes = bytes === "0" ? 0 : Math.max(BYTES_MIN, Number(bytes));
      this.review();
    });
  }

  /** The limit in effect. Until the log sets one, this node applies its own limit to requests. */
  get bytes(): number {
    const bytes = commandMemoryBytes(this.#options.settings);
    return bytes === Infinity ? this.#configuredBytes || (this.ownBytes ?? Infinity) : bytes;
  }

  /** Records how much memory another node can afford for one command. */
  recordReport(node: NodeId, bytes: number): void {
    this.#reportedBytes.set(node, bytes);
    this.review();
  }

  /** The limit that a leader should log in place of the `current` one. */
  wantedBytes(current: number): number {
    // Assume the current limit for a member that has not reported, because that member may be the
    // one that caused it.
    const smallest = memberIds(this.#options.raft.status().configuration)
      .reduce((bytes, id) => Math.min(bytes, this.#reportedBytes.get(id) ?? current), Infinity);
    return this.#configuredBytes || smallest;
  }
}
