import type { Bytes } from "../../base/bytes.ts";
import { err, ErrorReply, type Reply } from "../../resp/reply.ts";
import { SINCE } from "../../state_versions.ts";
import type { Command } from "../command.ts";
import type { DataContext } from "../data_context.ts";
import { readCommand, SUBCOMMAND_KEY } from "../define.ts";
import { container, localCommand } from "../define_local.ts";
import { helpReply } from "../help.ts";
import { encodingOf } from "./encoding.ts";
import { idleSecondsOf } from "./use_elsewhere.ts";

const NO_LFU = err(
  "An LFU maxmemory policy is not selected, access frequency not tracked. Please note that " +
    "when switching between policies at runtime LRU and LFU data will take some time to adjust.",
);

const NO_LRU = err(
  "An LFU maxmemory policy is selected, idle time not tracked. Please note that when switching " +
    "between policies at runtime LRU and LFU data will take some time to adjust.",
);

const NO_FREQUENCY_IN_LOG = err(
  "OBJECT FREQ is unknown in a script that may write, because nodes differ in it: call it with " +
    "EVAL_RO or FCALL_RO, under an LFU maxmemory policy",
);

const HELP = helpReply("OBJECT", [
  "ENCODING <key>",
  "    Return the kind of internal representation used in order to store the value",
  "    associated with a <key>.",
  "FREQ <key>",
  "    Return the access frequency index of the <key>. The returned integer is",
  "    proportional to the logarithm of the recent access frequency of the key.",
  "IDLETIME <key>",
  "    Return the idle time of the <key>, that is the approximated number of",
  "    seconds elapsed since the last access to the key.",
  "REFCOUNT <key>",
  "    Return the number of references of the value associated with the specified",
  "    <key>.",
]);

/** OBJECT ENCODING key */
function encoding(context: DataContext, argv: readonly Bytes[]): Reply {
  const record = context.findSilently(argv[2]);
  return record === undefined ? null : encodingOf(context, argv[2], record);
}

/**
 * OBJECT FREQ key: the highest counter of the nodes that serve the client. A script in the log gets
 * an error, because nodes may differ.
 */
function freq(context: DataContext, argv: readonly Bytes[]): Reply {
  if (context.findSilently(argv[2]) === undefined) return null;
  const { ops, db } = context;
  const isInLoggedScript = context.isInScript && !context.isLocal;
  if (isInLoggedScript && context.version >= SINCE.unknownKeyUse) return NO_FREQUENCY_IN_LOG;
  if (!context.isLocal || !ops.usage.use.isCountedIn(db)) return NO_LFU;
  const others = context.keyUseElsewhere?.find(db, argv[2]);
  if (others instanceof ErrorReply) return others;
  // All nodes count the writes, so the logarithmic counters cannot be added.
  return Math.max(ops.usage.frequency(db, argv[2]), others?.uses ?? 0);
}

/**
 * OBJECT IDLETIME key: from the nodes that serve the client. In the log, where all nodes must
 * agree, the result is 0, which is replaced before a script receives it (scripting/idle_time.ts).
 */
function idletime(context: DataContext, argv: readonly Bytes[]): Reply {
  if (context.findSilently(argv[2]) === undefined) return null;
  const { ops, db, isLocal, keyUseElsewhere } = context;
  if (!isLocal) return 0;
  if (ops.usage.use.isCountedIn(db)) return NO_LRU;
  return idleSecondsOf(ops, db, argv[2], keyUseElsewhere);
}

/** OBJECT REFCOUNT key */
function refcount(context: DataContext, argv: readonly Bytes[]): Reply {
  return context.findSilently(argv[2]) === undefined ? null : 1;
}

/** The commands that inspect a value. */
export const objectCommands: readonly Command[] = [
  container("object", [
    readCommand("object|encoding", 3, encoding, { keys: SUBCOMMAND_KEY }),
    readCommand("object|freq", 3, freq, { keys: SUBCOMMAND_KEY }),
    readCommand("object|idletime", 3, idletime, { keys: SUBCOMMAND_KEY }),
    readCommand("object|refcount", 3, refcount, { keys: SUBCOMMAND_KEY }),
    localCommand("object|help", 2, () => HELP),
  ]),
];
