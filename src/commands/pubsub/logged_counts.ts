/**
 * Subscriptions are not replicated. For a script that may call PUBSUB, or use the result of
 * PUBLISH, the client's node therefore writes its subscriber counts to the log with the script, and
 * every node answers from these counts.
 */

import type { Bytes } from "../../base/bytes.ts";
import { err, type ErrorReply, type Reply } from "../../resp/reply.ts";
import type { WorkMeter } from "../../storage/meters/work_meter.ts";
import { globMatches } from "../glob.ts";
import { unknownSubcommandOrArity } from "../help.ts";

export type CountedSpace = "channel" | "shard";

/** The counts are logged as JSON. */
export interface LoggedCounts {
  /** Whether a name that is not listed has no subscribers. */
  readonly isComplete: boolean;
  readonly channel: readonly (readonly [name: Bytes, count: number])[];
  readonly shard: LoggedCounts["channel"];
  readonly patterns: number;
  /** Only for a script that may call OBJECT IDLETIME, whose answer also differs between nodes. */
  readonly idleTimes?: LoggedIdleTimes;
  /** Only for a script that may use the result of PUBLISH or SPUBLISH. */
  readonly receivers?: LoggedReceivers;
}

export interface LoggedReceivers {
  /** The results for the channels that the script is expected to publish to. */
  readonly named: readonly (readonly [name: Bytes, publish: number, spublish: number])[];
  /** All patterns, if they and all channels are logged. The result for any channel follows. */
  readonly patterns?: LoggedCounts["channel"];
}

/** The idle times of a script's declared keys at its client's node. */
export interface LoggedIdleTimes {
  readonly db: number;
  /** A missing key has version 0. */
  readonly keys: Readonly<Record<Bytes, readonly [version: number, idleS: number]>>;
}

const NOT_LOGGED = err(
  'A script that may write can call PUBSUB only if its text has "PUBSUB" in quotes, or that is its first argument',
);
const NOT_LISTED = err(
  "Too many channels to list in a script that may write: use EVAL_RO or the flag no-writes",
);
export const NOT_COUNTED: ErrorReply = err(
  "The subscribers of this channel were not counted for the script: pass it as an argument, or try again",
);

/** The result of PUBLISH or SPUBLISH in a script; undefined if it was not logged. */
export function receiversFromCounts(
  counts: LoggedCounts | undefined,
  space: CountedSpace,
  channel: Bytes,
  work: WorkMeter,
): number | undefined {
  if (counts?.receivers === undefined) return undefined;
  const { named, patterns } = counts.receivers;
  work.spend(named.length + counts[space].length);
  if (patterns === undefined) {
    return named.find(([name]) => name === channel)?.[space === "channel" ? 1 : 2];
  }
  let receivers = counts[space].find(([name]) => name === channel)?.[1] ?? 0;
  for (const [pattern, count] of space === "channel" ? patterns : []) {
    if (globMatches(pattern, channel, work)) receivers += count;
  }
  return receivers;
}

/** Answers the subcommand `name` of PUBSUB. `asked` is called with each requested channel. */
export function answerFromCounts(
  counts: LoggedCounts | undefined,
  name: string,
  argv: readonly Bytes[],
  { work, asked }: { work: WorkMeter; asked: (name: Bytes) => void },
): Reply {
  if (counts === undefined) return NOT_LOGGED;
  if (name === "pubsub|numpat") return counts.patterns;
  const space = name.startsWith("pubsub|shard") ? "shard" : "channel";
  work.spend(counts[space].length + argv.length);
  const countByName = new Map(counts[space]);
  if (name.endsWith("channels")) {
    if (argv.length > 3) return unknownSubcommandOrArity("pubsub", argv[1]);
    if (!counts.isComplete) return NOT_LISTED;
    return [...countByName.keys()].filter((each) => globMatches(argv[2] ?? "*", each, work));
  }
  const names = argv.slice(2);
  for (const each of names) asked(each);
  if (!counts.isComplete && names.some((each) => !countByName.has(each))) return NOT_COUNTED;
  return names.flatMap((each) => [each, countByName.get(each) ?? 0]);
}
