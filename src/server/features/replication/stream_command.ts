import { assert } from "../../../base/assert.ts";
import type { DataCommand } from "../../../commands/command.ts";
import { since } from "../../../commands/since.ts";
import { SINCE } from "../../../state_versions.ts";
import { DEFAULT_TENANT } from "../../../storage/databases.ts";

/** The name of `STREAM` in the log. */
export const STREAM_NAME = "\0stream";

/**
 * The internal command that controls the replication stream, which Redis replicas read after PSYNC.
 * It has nothing to do with the stream data type. It concerns the tenant of the database in which
 * it runs.
 *
 * Every node derives that stream from the log, and must have the same bytes at the same offsets, so
 * that a replica can resume at any node. So whatever else changes the stream goes through the log
 * too, as `STREAM_NAME step [arg …]`. `StreamPosition` describes the state that the steps change.
 *
 * - `begin`: a full sync begins. If the stream is off, a new one starts at offset 0.
 * - `made`: the RDB file of that full sync is complete.
 * - `ping`: replicas are still connected. Sends them a PING.
 * - `publish channel message`, `spublish channel message`: sends them a client's message.
 * - `replconf GETACK *`: asks them for their offsets.
 * - `idle`: no replica has been connected for some time, so `memory` writes need not wait for
 *   disks.
 * - `resume`: a replica continues from its offset, which ends the idle state.
 * - `off`: the stream ends. The next replica needs a full sync.
 */
export const STREAM: DataCommand = since(SINCE.redisReplication, {
  name: "psync",
  arity: -2,
  path: "write",
  refusedOnReplica: false,
  isStep: true,
  run(context, [, step, ...args]) {
    const { tenantId, effects, logTimeMs: usedAtMs } = context;
    const stream = context.streams?.of(tenantId);
    assert(stream !== undefined, "it runs where the state is changed");
    const { isOn, syncs } = stream.state;
    // A named tenant's position is deleted with its data, but a replication id must never recur.
    const runMin = tenantId === DEFAULT_TENANT ? 0 : context.ops.applied.index;
    const run = Math.max(stream.state.run, runMin);
    switch (step) {
      case "begin":
        stream.update({ isIdle: undefined });
        if (isOn) stream.update({ syncs: syncs + 1, usedAtMs });
        else stream.update({ run: run + 1, isOn: true, offset: 0, db: -1, syncs: 1, usedAtMs });
        break;
      case "made":
        stream.update({ syncs: Math.max(0, syncs - 1), usedAtMs });
        effects?.forceSelect();
        break;
      case "ping":
        stream.update({ usedAtMs });
        effects?.add(["PING"]);
        break;
      case "idle":
        stream.update({ isIdle: true });
        break;
      case "resume":
        stream.update({ isIdle: undefined });
        stream.update({ usedAtMs });
        break;
      case "off":
        stream.update({ isOn: false });
        break;
      default:
        effects?.add([step.toUpperCase(), ...args]);
    }
    return 1;
  },
});
