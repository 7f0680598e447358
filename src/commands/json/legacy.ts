import type { Bytes } from "../../base/bytes.ts";
import type { Reply } from "../../resp/reply.ts";
import type { DataContext } from "../data_context.ts";
import type { DataRun } from "../define.ts";

/** JSON.CLEAR ignored the arguments after its path. */
export function legacyClear(context: DataContext, argv: readonly Bytes[], run: DataRun): Reply {
  return run(context, argv.slice(0, 3));
}
