import type { Bytes } from "../../base/bytes.ts";
import { err, ErrorReply, type Reply, SYNTAX_ERROR } from "../../resp/reply.ts";
import { nameAfter } from "../../storage/keys/key_names.ts";
import type { NameRange } from "../../storage/types.ts";
import type { Command } from "../command.ts";
import type { DataContext } from "../data_context.ts";
import { readCommand } from "../define.ts";
import { globMatches, literalsOf } from "../glob.ts";
import { optionName } from "../parse.ts";
import { INVALID_CURSOR, parseScanOptions } from "./scan.ts";

/** The maximum number of names in a page, which takes some milliseconds. */
const COUNT_MAX = 20_000;
/** The limit with DELIMITER, where each group needs its own lookup. */
const FOLDERS_MAX = 1000;
const NOT_IN_LOG = err("SCANNAMES cannot run in a script or transaction that writes");
const NOT_PREFIX_PATTERN = err("DELIMITER needs a pattern whose only wildcard is a * at its end");

/**
 * SCANNAMES cursor [MATCH pattern] [COUNT count] [TYPE type] [DELIMITER delimiter]
 *
 * Iterates in name order, so a pattern with a literal prefix reads only the keys with that prefix.
 * The cursor is 0, or > and the name from which to continue. With DELIMITER, keys that contain the
 * delimiter after the pattern's prefix are grouped like a directory: each group is returned as one
 * name that ends with the delimiter.
 */
function scanNames(context: DataContext, argv: readonly Bytes[]): Reply {
  // Not allowed in the log, because the contents of a page depend on what the node has flushed.
  if (!context.isLocal) return NOT_IN_LOG;
  const [, cursor] = argv;
  if (cursor !== "0" && !cursor.startsWith(">")) return INVALID_CURSOR;
  const rest = argv.slice(2);
  const delimiterAt = rest.findIndex((arg, i) => i % 2 === 0 && optionName(arg) === "delimiter");
  const [, delimiter] = delimiterAt < 0 ? [] : rest.splice(delimiterAt, 2);
  if (delimiterAt >= 0 && !delimiter) return SYNTAX_ERROR;
  const options = parseScanOptions(rest, /* start */ 0, "keys");
  if (options instanceof ErrorReply) return options;
  const { pattern = "*", type, withTypes } = options;
  if (withTypes) return SYNTAX_ERROR;
  // SQLite makes several copies of the pattern's literals.
  context.hold(4 * pattern.length);
  const { prefix, part, isWhole: isExactName } = literalsOf(pattern);
  const from = cursor === "0" ? "" : cursor.slice(1);
  const range: NameRange = {
    from: from > prefix ? from : prefix,
    to: isExactName ? `${prefix}\0` : nameAfter(prefix),
  };
  const { ops, db } = context;
  if (range.to !== undefined && range.from >= range.to) return ["0", []];
  if (delimiter !== undefined) {
    if (type !== undefined) return SYNTAX_ERROR;
    const isLiteralThenStar = !isExactName && /^(?:[^*?[\\]|\\[^])*\*$/.test(pattern);
    if (!isLiteralThenStar) return NOT_PREFIX_PATTERN;
    const count = Math.min(options.count, FOLDERS_MAX);
    const { next, found } = ops.folders(db, { ...range, prefix, delimiter, count });
    return [cursorOf(next), found.slice()];
  }
  const count = Math.min(options.count, COUNT_MAX);
  const { next, found } = ops.names(db, { ...range, part, count });
  const hasNoPattern = options.pattern === undefined;
  const names = found.filter((key) =>
    (hasNoPattern || globMatches(pattern, key.key)) && (type === undefined || key.type === type) &&
    context.isListed(db, key)
  );
  return [cursorOf(next), names.map(({ key }) => key)];
}

function cursorOf(next: Bytes | undefined): Bytes {
  return next === undefined ? "0" : `>${next}`;
}

/** Searching keys by name. */
export const scanNamesCommands: readonly Command[] = [
  readCommand("scannames", -2, scanNames, { readOnlyToken: false }),
];
