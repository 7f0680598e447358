import { assert } from "../../base/assert.ts";
import type { Bytes } from "../../base/bytes.ts";
import { SCRIPT_UNITS_MAX } from "../../constants.ts";
import {
  CalledErrorReply,
  err,
  ErrorReply,
  NOT_INTEGER,
  OK,
  type Reply,
} from "../../resp/reply.ts";
import type { LuaSource, ScriptOutcome } from "../../scripting/lua_engine.ts";
import { nameOfScript } from "../../scripting/lua_module.ts";
import { SINCE } from "../../state_versions.ts";
import type { Tenant } from "../../storage/metadata/tenants.ts";
import type { Command } from "../command.ts";
import type { DataContext } from "../data_context.ts";
import {
  type DataRun,
  type DataTraits,
  NOT_IN_SCRIPTS,
  readCommand,
  READING_SCRIPT,
  writeCommand,
} from "../define.ts";
import { localContainer } from "../define_local.ts";
import { errQuoting, helpReply, oneLine } from "../help.ts";
import { NUMKEYS_TOO_LARGE, optionName, parseOffset } from "../parse.ts";
import { describeLimit } from "../tenants/limits.ts";
import { type CommandTable, ScriptCalls } from "./calls.ts";
import { legacyIdleTimeAdvice } from "./legacy.ts";
import { chargeRun, compile, compileMeterOf } from "./metering.ts";
import {
  atVersion,
  hasLongHead,
  LONG_HEAD,
  parseHead,
  type ScriptHead,
  type SlotRule,
} from "./source.ts";
import type { ScriptSurroundings } from "./surroundings.ts";
import { decodeFromScript, decodeStrings } from "./values.ts";
import { ScriptSlots } from "../sharding/rules.ts";
import type { ScriptOrigin } from "../../storage/metadata/scripts.ts";

const NO_SCRIPT = new ErrorReply("NOSCRIPT No matching script. Please use EVAL.");
export const NOT_BUSY = new ErrorReply("NOTBUSY No scripts in execution right now.");
const NEGATIVE_KEYS = err("Number of keys can't be negative");
export const WRITE_FLAG_IN_READ = err(
  "Can not execute a script with write flag using *_ro command.",
);
const NO_CLUSTER = err("Can not run script on cluster, 'no-cluster' flag is set.");
const NO_DEBUGGER = err("there is no debugger for scripts");

const SHA1_HEX_LENGTH = 40;

/** Parses the number of keys in argv[2], or returns Redis's error. */
export function keyCountOf(
  argv: readonly Bytes[],
  notInteger = NOT_INTEGER,
): number | ErrorReply {
  const count = parseOffset(argv[2]);
  if (count === undefined) return notInteger;
  if (count > argv.length - 3) return NUMKEYS_TOO_LARGE;
  return count < 0 ? NEGATIVE_KEYS : count;
}

/** Returns what scripts need to run. Every context that runs data commands has it. */
export function surroundingsOf(context: DataContext): ScriptSurroundings {
  assert(context.scripting !== undefined, "scripts run where there is data");
  return context.scripting;
}

/** Converts the outcome of a run to a reply. `name`: the script or function, for error texts. */
function replyOf(
  outcome: ScriptOutcome,
  name: Bytes,
  { observedErrors: calledErrors, unitsMax, version, hasLegacyIdleTime }: ScriptCalls,
  tenant: Tenant,
): Reply {
  const { kind, bytes } = outcome;
  if (kind === "done") return decodeFromScript(bytes, calledErrors, version);
  if (kind === "error") {
    const { text } = decodeFromScript(bytes) as ErrorReply;
    return errQuoting(`Error running script ${name}, ${text}`);
  }
  // The script has failed or was stopped, and `bytes` has the error and its position.
  const [, message, source, line] = decodeStrings(bytes);
  const where = source && line ? ` script: ${name}, on ${source}:${line}.` : "";
  if (kind === "exhausted") {
    const unitName = tenant.traits.isMetered && unitsMax < SCRIPT_UNITS_MAX
      ? `instructions: ${describeLimit(tenant, "max-work")}`
      : "units of work";
    return err(`Script stopped after ${unitsMax} ${unitName}.${where}`);
  }
  if (line === undefined) return errQuoting(`Error running script ${name}, ${message}`);
  const reason = message === "" && version >= SINCE.redis88Scripts ? "ERR unknown error" : message;
  const advice = hasLegacyIdleTime ? legacyIdleTimeAdvice(reason) : "";
  const text = oneLine(reason + where + advice);
  return calledErrors?.has(message) ? new CalledErrorReply(text) : new ErrorReply(text);
}

function sourceOf(sha1: Bytes, text: Bytes, head: ScriptHead): LuaSource {
  return { id: sha1, kind: "script", text: head.length === 0 ? text : text.slice(head.length) };
}

/** Returns Redis's error if a script does not compile. */
function compileError(context: DataContext, source: LuaSource): ErrorReply | undefined {
  const { engine } = surroundingsOf(context);
  const { kind, bytes } = compile(engine, source, context.version, compileMeterOf(context));
  if (kind === "done") return undefined;
  const { text } = decodeFromScript(bytes) as ErrorReply;
  return errQuoting(`Error compiling script (new function): ${text}`);
}

/** The script of an EVAL or EVALSHA request. */
interface FoundScript {
  readonly sha1: Bytes;
  readonly source: LuaSource;
  readonly head: ScriptHead;
}

/**
 * Returns the script with this text, and adds it if it is new. Returns an error if it is invalid.
 */
function byText(
  context: DataContext,
  text: Bytes,
  isRead: boolean,
  origin: ScriptOrigin = "evaluated",
): FoundScript | ErrorReply {
  const surroundings = surroundingsOf(context);
  const sha1 = nameOfScript(text);
  const isNew = textOf(context, sha1, isRead) === undefined;
  if (isNew && context.version >= SINCE.countedCompiling && hasLongHead(text)) return LONG_HEAD;
  const head = parseHead(text);
  if (head instanceof ErrorReply) return head;
  const source = sourceOf(sha1, text, head);
  if (isNew) {
    const error = compileError(context, atVersion(source, context.version));
    if (error !== undefined) return error;
    if (isRead) surroundings.cacheLocally(context.tenantId, sha1, text);
    else {
      const tracksOrigin = context.version >= SINCE.keptScripts;
      surroundings.table.add(context.tenantId, sha1, text, tracksOrigin ? origin : "loaded");
    }
  } else if (!isRead) surroundings.table.renew(context.tenantId, sha1, origin);
  return { sha1, source, head };
}

/** The text of a cached script. With `isRead`, the scripts cached only on this node count too. */
function textOf(context: DataContext, sha1: Bytes, isRead: boolean): Bytes | undefined {
  const surroundings = surroundingsOf(context);
  const { tenantId } = context;
  if (isRead) return surroundings.findIncludingLocal(tenantId, sha1);
  return surroundings.table.find(tenantId, sha1);
}

/** Returns the cached script with this SHA-1, or NOSCRIPT. */
function bySha1(context: DataContext, name: Bytes, isRead: boolean): FoundScript | ErrorReply {
  const sha1 = name.toLowerCase();
  const text = textOf(context, sha1, isRead);
  if (text === undefined) return NO_SCRIPT;
  if (!isRead) surroundingsOf(context).table.renew(context.tenantId, sha1, "evaluated");
  const head = parseHead(text);
  assert(!(head instanceof ErrorReply), "what is known was looked at");
  return { sha1, source: sourceOf(sha1, text, head), head };
}

/** A script or function to run. */
export interface RunnableScript {
  readonly source: LuaSource;
  /** Whether the script is forbidden to write. */
  readonly isReadOnly: boolean;
  readonly slots: SlotRule;
  /** The name for error texts. */
  readonly name: Bytes;
  /** Whether it is a library function, with the name `name`. */
  readonly isFunction: boolean;
}

/**
 * Runs Lua code. From argv[3] on, the first `keyCount` arguments are KEYS and the rest are ARGV.
 */
export function runLua(
  context: DataContext,
  argv: readonly Bytes[],
  keyCount: number,
  { source, isReadOnly, slots, name, isFunction }: RunnableScript,
  commands: CommandTable,
): Reply {
  const surroundings = surroundingsOf(context);
  const keys = argv.slice(3, 3 + keyCount);
  const { ops: { shards }, tenantId } = context;
  const checksSlots = shards.isSpread(tenantId) && context.version >= SINCE.scriptSlotFlags;
  if (checksSlots && slots === "none") return NO_CLUSTER;
  const scriptSlots = checksSlots
    ? new ScriptSlots(
      tenantId,
      slots === "one",
      keys.length > 0 ? shards.slotOf(context.db, keys[0]) : undefined,
    )
    : undefined;
  const calls = new ScriptCalls(context, surroundings, commands, {
    source,
    isReadOnly,
    slots: scriptSlots,
  });
  const args = argv.slice(3 + keyCount);
  const { db, trial, ops: { work } } = context;
  const changesBefore = work.changes;
  context.isInScript = true;
  const outcome = surroundings.engine.run(
    atVersion(source, context.version),
    keys,
    args,
    calls,
    isFunction ? name : undefined,
  );
  context.isInScript = false;
  context.db = db;
  calls.recordEnd(outcome.bytes.length);
  if (trial?.hasEffect) {
    surroundings.idleScripts.recordFailedTrial(context.tenantId, name);
    return null;
  }
  if (trial === undefined && !context.isLocal && context.callObserver !== undefined) {
    const hasEffect = calls.hasOutput || work.changes !== changesBefore;
    surroundings.idleScripts.recordLoggedRun(context.tenantId, name, hasEffect);
  }
  chargeRun(context, outcome);
  return replyOf(outcome, name, calls, context.tenant);
}

/** Runs a script with the keys and arguments of `argv`. */
function runScript(
  context: DataContext,
  argv: readonly Bytes[],
  keyCount: number,
  { sha1, source, head }: FoundScript,
  isRead: boolean,
  commands: CommandTable,
): Reply {
  if (isRead && head.hasShebang && !head.isReadOnly) return WRITE_FLAG_IN_READ;
  const isReadOnly = isRead || head.isReadOnly;
  return runLua(
    context,
    argv,
    keyCount,
    { source, isReadOnly, slots: head.slots, name: sha1, isFunction: false },
    commands,
  );
}

type FindScript = (context: DataContext, name: Bytes, isRead: boolean) => FoundScript | ErrorReply;

function evaluate(find: FindScript, isRead: boolean, commands: CommandTable): DataRun {
  return (context, argv) => {
    if (find === bySha1 && argv[1].length !== SHA1_HEX_LENGTH) return NO_SCRIPT;
    const keyCount = keyCountOf(argv);
    if (keyCount instanceof ErrorReply) return keyCount;
    if (context.trial !== undefined && changesCache(context, sha1Of(find, argv))) {
      context.trial.hasEffect = true;
      return null;
    }
    const script = find(context, argv[1], isRead);
    if (script instanceof ErrorReply) return script;
    return runScript(context, argv, keyCount, script, isRead, commands);
  };
}

function sha1Of(find: FindScript, argv: readonly Bytes[]): Bytes {
  return find === bySha1 ? argv[1].toLowerCase() : nameOfScript(argv[1]);
}

/** Whether a run of this script may add it to the replicated cache, or move it there. */
function changesCache(context: DataContext, sha1: Bytes): boolean {
  const { table } = surroundingsOf(context);
  return table.find(context.tenantId, sha1) === undefined ||
    table.needsRenewal(context.tenantId, sha1, "evaluated");
}

/** The traits of a command that runs a script that may write. `nameOf`: as `RunnableScript.name`. */
export function writingScript(nameOf: (argv: readonly Bytes[]) => Bytes): DataTraits {
  const seemsNoop = (context: DataContext, argv: readonly Bytes[]) => {
    const { idleScripts } = surroundingsOf(context);
    return !idleScripts.isEmpty && idleScripts.has(context.tenantId, nameOf(argv));
  };
  return { ...READING_SCRIPT, refusedOnReplica: false, seemsNoop };
}

/** SCRIPT LOAD script */
function load(context: DataContext, argv: readonly Bytes[]): Reply {
  const script = byText(context, argv[2], /* isRead */ false, "loaded");
  return script instanceof ErrorReply ? script : script.sha1;
}

/** SCRIPT EXISTS sha1 [sha1 …] */
function exists(context: DataContext, argv: readonly Bytes[]): Reply {
  return argv.slice(2).map((sha1) =>
    textOf(context, sha1.toLowerCase(), /* isRead */ false) === undefined ? 0 : 1
  );
}

/** SCRIPT SHOW sha1, of Valkey */
function show(context: DataContext, argv: readonly Bytes[]): Reply {
  return textOf(context, argv[2].toLowerCase(), /* isRead */ true) ?? NO_SCRIPT;
}

/** SCRIPT FLUSH [ASYNC|SYNC] */
function flush(context: DataContext, argv: readonly Bytes[]): Reply {
  const mode = argv.length === 3 ? optionName(argv[2]) : "sync";
  if (argv.length > 3 || (mode !== "sync" && mode !== "async")) {
    return err("SCRIPT FLUSH only support SYNC|ASYNC option");
  }
  surroundingsOf(context).clear(context.tenantId);
  return OK;
}

/** SCRIPT DEBUG YES|SYNC|NO. Its effect is in server/admission/script_debugging.ts. */
function debug(argv: readonly Bytes[]): Reply {
  const mode = optionName(argv[2]);
  if (mode === "no") return OK;
  return mode === "yes" || mode === "sync" ? NO_DEBUGGER : err("Use SCRIPT DEBUG YES/SYNC/NO");
}

const HELP_LINES = [
  "DEBUG (YES|SYNC|NO)",
  "    Set the debug mode for subsequent scripts executed.",
  "EXISTS <sha1> [<sha1> ...]",
  "    Return information about the existence of the scripts in the script cache.",
  "FLUSH [ASYNC|SYNC]",
  "    Flush the Lua scripts cache. Very dangerous on replicas.",
  "    When called without the optional mode argument, the behavior is determined by the",
  "    lazyfree-lazy-user-flush configuration directive. Valid modes are:",
  "    * ASYNC: Asynchronously flush the scripts cache.",
  "    * SYNC: Synchronously flush the scripts cache.",
  "KILL",
  "    Kill the currently executing Lua script.",
  "LOAD <script>",
  "    Load a script into the scripts cache without executing it.",
  "SHOW <sha1>",
  "    Return the text of a script in the scripts cache.",
];

/** EVAL and its variants. A script is one command in the log, or a read with the _RO variants. */
export function scriptCommands(commands: CommandTable): readonly Command[] {
  const changesScripts = { ...NOT_IN_SCRIPTS, countsAsWrite: false, refusedOnReplica: false };
  const writing = (name: string, find: FindScript) => {
    const traits = writingScript((argv) => sha1Of(find, argv));
    return writeCommand(name, -3, evaluate(find, /* isRead */ false, commands), traits);
  };
  return [
    writing("eval", byText),
    writing("evalsha", bySha1),
    readCommand("eval_ro", -3, evaluate(byText, /* isRead */ true, commands), READING_SCRIPT),
    readCommand("evalsha_ro", -3, evaluate(bySha1, /* isRead */ true, commands), READING_SCRIPT),
    localContainer("script", [
      // Scripts block all other commands until they end, so there is never a script to kill.
      ["kill", 2, () => NOT_BUSY],
      ["debug", 3, (_context, argv) => debug(argv)],
      ["help", 2, () => helpReply("SCRIPT", HELP_LINES)],
    ], [
      writeCommand("script|load", 3, load, changesScripts),
      readCommand("script|show", 3, show, NOT_IN_SCRIPTS),
      readCommand("script|exists", -3, exists, NOT_IN_SCRIPTS),
      writeCommand("script|flush", -2, flush, changesScripts),
    ]),
  ];
}
