// Over HTTP, `..` finds inner values first. Every node computes the reply of a write, which may be
// stored, so the client's node marks the path in the log.

import type { Bytes } from "../../base/bytes.ts";
import { SINCE } from "../../state_versions.ts";
import type { DataContext } from "../data_context.ts";
import type { DataTraits } from "../define.ts";
import { parsePathArg } from "./documents.ts";
import type { JsonPath } from "./paths/path.ts";

/** The prefix of a marked path. No valid path begins with a zero byte. */
const DEEPEST_FIRST = "\0";

function isMarked(path: Bytes | undefined): path is Bytes {
  return path?.startsWith(`${DEEPEST_FIRST}$`) === true;
}

/** `parsePathArg` for the commands that have the traits REPLIES_BY_MATCH. */
export function parseMarkedPath(context: DataContext, text: Bytes | undefined): JsonPath {
  if (!isMarked(text) || context.version < SINCE.deepestFirstWrites) {
    return parsePathArg(context, text);
  }
  return { ...parsePathArg(context, text.slice(DEEPEST_FIRST.length)), deepestFirst: true };
}

/** The traits of a write that replies with a result for each match of the path in argv[2]. */
export const REPLIES_BY_MATCH: DataTraits = {
  prepare: (argv, node, client) => {
    const needsMark = client.deepestFirst === true && argv[2]?.startsWith("$") &&
      argv[2].includes("..") && node.cluster.status().version >= SINCE.deepestFirstWrites;
    return needsMark ? argv.with(2, DEEPEST_FIRST + argv[2]) : argv;
  },
  rewrite: (argv) => [isMarked(argv[2]) ? argv.with(2, argv[2].slice(DEEPEST_FIRST.length)) : argv],
};
