/**
 * How commands differ at earlier state machine versions. The table entry of a command describes its
 * current behaviour, and table.ts attaches these differences to it. Only `commandAt` applies them.
 */

import { assert } from "../base/assert.ts";
import type { Bytes } from "../base/bytes.ts";
import { SYNTAX_ERROR } from "../resp/reply.ts";
import { SINCE } from "../state_versions.ts";
import { hasLaterOperation, legacyBitcount, legacyBitpos } from "./bitmaps/legacy.ts";
import type { Command, DataCommand, RunnableCommand } from "./command.ts";
import { legacyHexpire, legacyHgetex, legacyHsetex } from "./hashes/legacy.ts";
import { legacyClear } from "./json/legacy.ts";
import { legacyHscan, legacyRefcount, legacyScanArguments } from "./keys/legacy.ts";
import { legacyLrem } from "./lists/legacy.ts";
import { type Difference, type LegacyRun, refusing, since } from "./since.ts";
import { legacyAggregateAt } from "./sorted_sets/legacy.ts";
import { hasLaterOption } from "./streams/legacy.ts";
import { hasComparison } from "./strings/get_set.ts";

/** The commands and subcommands that share one difference, and the function that attaches it. */
interface DifferenceRow {
  readonly names: readonly string[];
  addTo(command: DataCommand): DataCommand;
}

/** If a command is in several rows, the later row sees its requests first. */
export const DIFFERENCES: readonly DifferenceRow[] = [
  // Commands that were added. Those of a new data type have the version of their ModuleType.
  added(SINCE.redis8Commands, ["delex", "increx", "msetex", "himport|set", "lmovem", "blmovem"]),
  added(SINCE.redis8Commands, ["sflush", "restore-asking"]),
  added(SINCE.redis8Commands, ["xdelex", "xackdel", "xnack", "xcfgset", "xidmprecord"]),
  added(SINCE.valkeyCommands, ["delifeq", "script|show"]),
  added(SINCE.redis88Json, ["json.numpowby"]),

  // Options that were added.
  addedOption(SINCE.redis8Commands, ["set"], hasComparison),
  addedOption(SINCE.redis8Commands, ["bitop"], hasLaterOperation),
  addedOption(SINCE.redis8Commands, ["xread", "xreadgroup"], hasLaterOption),
  changed(SINCE.redis88Options, ["zunionstore", "zinterstore"], legacyAggregateAt(2)),
  changed(SINCE.redis88Options, ["zunion", "zinter"], legacyAggregateAt(1)),

  // Arguments that were checked differently, and other replies.
  changed(SINCE.redis88Arguments, ["scan"], legacyScanArguments(1)),
  changed(SINCE.redis88Arguments, ["sscan", "zscan"], legacyScanArguments(2)),
  changed(SINCE.redis88Arguments, ["hscan"], legacyHscan),
  changed(SINCE.redis88Arguments, ["bitcount"], legacyBitcount),
  changed(SINCE.redis88Arguments, ["bitpos"], legacyBitpos),
  changed(SINCE.redis88Arguments, ["lrem"], legacyLrem),
  changed(SINCE.redis88Arguments, ["hexpire", "hpexpire"], legacyHexpire),
  changed(SINCE.redis88Arguments, ["hexpireat", "hpexpireat"], legacyHexpire),
  changed(SINCE.redis88Arguments, ["hgetex"], legacyHgetex),
  changed(SINCE.redis88Arguments, ["hsetex"], legacyHsetex),
  changed(SINCE.redis88Json, ["json.clear"], legacyClear),
  changed(SINCE.redis88Objects, ["object|refcount"], legacyRefcount),
];

/** The commands are new in `version`. */
function added(version: number, names: readonly string[]): DifferenceRow {
  return { names, addTo: (command) => since(version, command) };
}

/** Before `version`, the requests for which `isNew` is true get a syntax error. */
function addedOption(
  version: number,
  names: readonly string[],
  isNew: (argv: readonly Bytes[]) => boolean,
): DifferenceRow {
  return rowOf(names, {
    version,
    earlier: (command) => refusing(command, SYNTAX_ERROR, isNew),
  });
}

/** Before `version`, requests go to `legacyRun`. */
function changed(version: number, names: readonly string[], legacyRun: LegacyRun): DifferenceRow {
  const earlier = (command: DataCommand): DataCommand => {
    assert(command.waiting === undefined, "a blocking command has two handlers");
    return { ...command, run: (context, argv) => legacyRun(context, argv, command.run) };
  };
  return rowOf(names, { version, earlier });
}

function rowOf(names: readonly string[], difference: Difference): DifferenceRow {
  return {
    names,
    addTo: (command) => ({ ...command, differences: [...command.differences ?? [], difference] }),
  };
}

/** Attaches to a command how it behaved in earlier state machine versions. */
export function withEarlierVersions(command: Command): Command {
  if (command.path !== "container") return withDifferences(command);
  const subcommands = new Map<string, RunnableCommand>();
  for (const [name, each] of command.subcommands) subcommands.set(name, withDifferences(each));
  return { ...command, subcommands };
}

function withDifferences(command: RunnableCommand): RunnableCommand {
  if (command.path === "local") return command;
  for (const { names, addTo } of DIFFERENCES) {
    if (names.includes(command.name)) command = addTo(command);
  }
  return command;
}
