import { assert } from "../../base/assert.ts";
import { decodeConfiguration } from "../../raft/membership.ts";
import type { Configuration } from "../../raft/types.ts";
import type { RaftLog } from "./raft_log.ts";

/** Bytes of log entries that are read at a time. */
const READ_BYTES = 1024 * 1024;

/** The configuration in effect at the end of the log. Reads, and so verifies, every entry. */
export function lastConfiguration(log: RaftLog): Configuration {
  let { configuration } = log.snapshot;
  for (let from = log.firstIndex; from <= log.lastIndex;) {
    const entries = log.entries(from, log.lastIndex + 1, READ_BYTES) ?? [];
    assert(entries.length > 0, "the log has no gap");
    for (const { kind, data } of entries) {
      if (kind === "configuration") configuration = decodeConfiguration(data);
    }
    from += entries.length;
  }
  return configuration;
}
