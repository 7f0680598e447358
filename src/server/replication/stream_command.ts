import { assert } from "../../base/assert.ts";
import type { DataCommand } from "../../commands/command.ts";
import { since } from "../../commands/since.ts";
import { SINCE } from "../../state_versions.ts";

/**
 * `STREAM_NAME step word …`:
 * - `begin`: a full sync begins, and the stream if there is none.
 * - `made`: the file of a full sync is made.
 * - `ping`: replicas are there.
 * - `publish channel message`, `spublish channel message`: a client has sent a message.
 * - `idle`: no replica has been there for some time. `resume`: one continues.
 * - `off`: the stream ends.
 */
export const STREAM_NAME = "\0stream";

export const STREAM: DataCommand = since(SINCE.redisReplication, {
  name: "psync",
  arity: -2,
  path: "write",
  refusedOnReplica: false,
  isStep: true,
  run(context, [, step, ...words]) {
    const { stream, effects, logTimeMs: usedAtMs } = context;
    assert(stream !== undefined, "it runs where the state is changed");
    const { run, isOn, syncs } = stream.state;
    if (step === "begin" || step === "resume") stream.update({ isIdle: undefined });
    if (step === "off") stream.update({ isOn: false });
    else if (step === "idle") stream.update({ isIdle: true });
    else if (step === "resume") stream.update({ usedAtMs });
    else if (step === "begin" && !isOn) {
      stream.update({ run: run + 1, isOn: true, offset: 0, db: -1, syncs: 1, usedAtMs });
    } else if (step === "begin") stream.update({ syncs: syncs + 1, usedAtMs });
    else if (step === "made") {
      stream.update({ syncs: Math.max(0, syncs - 1), usedAtMs });
      effects?.selectAnew();
    } else if (step === "ping") {
      stream.update({ usedAtMs });
      effects?.add(["PING"]);
    } else effects?.add([step.toUpperCase(), ...words]);
    return 1;
  },
});
