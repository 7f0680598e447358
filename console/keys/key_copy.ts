// The copy of a whole key, from which Undo restores it. The page keeps the copy.

import { sizeText } from "../../src/base/size_text.ts";
import { type EditRequest, KEY_VERSION } from "../../src/listeners/console/api_types.ts";
import type { Bytes } from "../bytes.ts";
import { messageOf } from "../hooks.ts";
import { fieldsOf, type Reply, ReplyError } from "../reply.ts";
import { call, run, runAll } from "../server.ts";
import { type Inverse, is } from "./edit.ts";

/** Larger keys are not copied. */
const COPIED_BYTES_MAX = 8 * 1024 * 1024;
const TOO_LARGE = `Undo needs a key of at most ${sizeText(COPIED_BYTES_MAX)}.`;

/** An undo that restores the whole value. The DUMP payload is only saved, and never compared. */
export function restoring(key: Bytes, type: string): Inverse {
  const isNew = type === "none";
  return {
    obstacle: isNew ? undefined : (db) => obstacleOf(key, type, db),
    saves: isNew ? [] : [["DUMP", key]],
    guards: [[KEY_VERSION, key]],
    writes: ({ saved: [payload], expiry }) => {
      if (typeof payload !== "string") return [["UNLINK", key]];
      // With "anyway", the key may have grown since it was checked.
      if (payload.length > COPIED_BYTES_MAX) return [];
      return [["RESTORE", key, "0", payload, "REPLACE"], ...expiry];
    },
    survival: isNew ? undefined : ["EXISTS", key],
  };
}

/** Why the key could not be restored from a copy. Throws the error of a read. */
async function obstacleOf(key: Bytes, type: string, db: number): Promise<string | undefined> {
  // The copy of a sparse bitmap has its full length. Undo also needs to read the TTL.
  const measure = type === "string" ? ["STRLEN", key] : ["MEMORY", "USAGE", key];
  const [size] = await runAll([measure, ["PTTL", key], ["PEXPIRETIME", key]], db);
  if (Number(size) > COPIED_BYTES_MAX) return TOO_LARGE;
  if (type === "TSDB-TYPE" && await hasRules(key, db)) return "Its compaction rules would be lost.";
  const payload = await run(["DUMP", key], db) as Bytes | null;
  if (payload === null) return undefined;
  if (payload.length > COPIED_BYTES_MAX) return TOO_LARGE;
  // Send the copy as Undo would, because a reverse proxy, the node's limits or the user's rules may
  // refuse it. Without REPLACE, nothing is written, and BUSYKEY means that all these accepted it.
  const trial: EditRequest = {
    conditions: [is(["EXISTS", key], 1)],
    writes: [["RESTORE", key, "0", payload]],
    before: [],
    after: [],
  };
  const [reply] = await call("edit", trial, db);
  const isRefused = reply instanceof ReplyError && !reply.message.startsWith("BUSYKEY");
  return isRefused ? `A copy of the key is refused: ${messageOf(reply)}` : undefined;
}

async function hasRules(series: Bytes, db: number): Promise<boolean> {
  const info = fieldsOf(await run(["TS.INFO", series], db));
  return info.get("sourceKey") !== null || (info.get("rules") as readonly Reply[]).length > 0;
}
