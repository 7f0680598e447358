import type { Bytes } from "../../base/bytes.ts";
import { assert } from "../../base/assert.ts";
import {
  type DataCommand,
  type RunnableCommand,
  withUniformShape,
} from "../../commands/command.ts";
import { hasLongHead, parseHead, type ScriptHead } from "../../commands/scripting/source.ts";
import type { ScriptSurroundings } from "../../commands/scripting/surroundings.ts";
import { WRITE_FLAG_IN_READ } from "../../commands/scripting/eval.ts";
import { resolve } from "../../commands/table.ts";
import { ErrorReply, type Reply } from "../../resp/reply.ts";
import { nameOfScript } from "../../scripting/lua_module.ts";
import { readWithin, type UnreadReplies } from "../clients/unread_replies.ts";
import { AS_NAME, withoutWrappers } from "../entries/run_as.ts";
import type { Call } from "../clients/request.ts";
import type { Pending } from "../clients/session.ts";
import { NOT_A_NOOP } from "./noops.ts";

/**
 * Reclassifies a write command as a read if this request only reads, as SORT without STORE does.
 */
export function asReader<C extends RunnableCommand>(command: C, request: readonly Bytes[]): C {
  if (command.path !== "write" || command.onlyReads?.(request) !== true) return command;
  return { ...command, path: "read" };
}

/**
 * Reclassifies EVAL, EVALSHA or FCALL as a read if the cluster knows the script or function, and it
 * declares `no-writes`. The command keeps its name. Returns undefined for all other requests.
 */
export function asReadOfScript(
  scripting: ScriptSurroundings,
  { session, command, argv: request }: Call,
): readonly [DataCommand, readonly Bytes[]] | undefined {
  if (command.path !== "write" || !command.runsScript || request[0] === AS_NAME) return undefined;
  const { name } = command;
  if (name === "fcall") {
    const flags = scripting.librariesOf(session.tenantId).find(request[1])?.[1].flags;
    if (!flags?.includes("no-writes")) return undefined;
    return [{ ...command, path: "read" }, request];
  }
  const argv = asReadOnlyArgv(scripting, session, name, request);
  if (argv === undefined) return undefined;
  const read = resolve(argv);
  assert(!(read instanceof ErrorReply) && read.path === "read", "it takes the same words");
  return [{ ...read, name }, argv];
}

/** Rewrites EVAL and EVALSHA to their _RO variants. Returns undefined if the script may write. */
function asReadOnlyArgv(
  scripting: ScriptSurroundings,
  session: Call["session"],
  name: Bytes,
  argv: readonly Bytes[],
): readonly Bytes[] | undefined {
  if (name !== "evalsha" && name !== "eval") return undefined;
  const isText = name === "eval";
  if (isText && !argv[1].startsWith("#!")) return undefined;
  const text = scripting.table.find(
    session.tenantId,
    isText ? nameOfScript(argv[1]) : argv[1].toLowerCase(),
  );
  if (text === undefined) return undefined;
  const head = parseHead(text);
  if (head instanceof ErrorReply || !head.isReadOnly) return undefined;
  return [isText ? "EVAL_RO" : "EVALSHA_RO", ...argv.slice(1)];
}

/**
 * Whether the reply of a command that ran as a read shows that it may write after all. This happens
 * to a tried no-op write, and to an FCALL whose library was replaced meanwhile.
 */
export function mayWriteAfterAll({ name }: RunnableCommand, reply: Reply | undefined): boolean {
  return reply === NOT_A_NOOP || (reply === WRITE_FLAG_IN_READ && name === "fcall");
}

/**
 * Converts a pending read for the log. FCALL becomes a write, because its library may change before
 * the entry is applied. So does SORT, because all other nodes treat it as a write.
 */
export function asLogged(pending: Pending, unread: UnreadReplies): Pending {
  const { command } = pending;
  if (command.tries !== undefined) return { ...pending, command: command.tries };
  const isWriter = command.name === "fcall" || command.onlyReads !== undefined;
  if (!isWriter) return { ...pending, command: withReplyLimit(pending, unread) };
  return { ...pending, command: { ...command, path: "write" } };
}

/** Wraps a logged read, which only this node runs, so that the size of its reply is limited. */
function withReplyLimit({ command, session }: Pending, unread: UnreadReplies): Pending["command"] {
  if (command.waiting !== undefined) return command;
  const run: DataCommand["run"] = (context, argv) => {
    const { canWait } = unread;
    // The read may wait for memory only if it is its client's last command in the log, because a
    // retry must not see a later write (`Reads.retryIfNoSpace`).
    unread.canWait ||= session.pendingLog === 1;
    try {
      return readWithin(unread, context, command, argv);
    } finally {
      unread.canWait = canWait;
    }
  };
  return withUniformShape(command, run);
}

/** Whether a request runs a script without a shebang, which therefore declares no flags. */
export function isScriptWithoutFlags(
  scripting: ScriptSurroundings,
  { session, command, argv: request }: Call,
): boolean {
  const args = withoutWrappers(request);
  // The wrapper is `IDEMPOTENT key ttl-ms command…`.
  const [name, script] = command.name === "idempotent"
    ? [args[3]?.toLowerCase(), args[4]]
    : [command.name, args[1]];
  if ((name !== "evalsha" && name !== "eval") || script === undefined) return false;
  const text = name === "eval"
    ? script
    : scripting.table.find(session.tenantId, script.toLowerCase());
  return text?.startsWith("#!") === false;
}

/** Whether a request runs a script or function that promises not to write. */
export function promisesToRead(scripting: ScriptSurroundings, call: Call): boolean {
  return flagsOf(scripting, call)?.isReadOnly === true;
}

/**
 * Whether a request runs a script or function that declares flags, but neither allow-oom nor
 * no-writes. Such a script must not start when space has run out.
 */
export function needsSpace(scripting: ScriptSurroundings, call: Call): boolean {
  const flags = flagsOf(scripting, call);
  return flags !== undefined && !flags.isReadOnly && !flags.allowsOom;
}

/** The flags of a request's function, or of its script if that has a shebang. */
function flagsOf(
  scripting: ScriptSurroundings,
  { session, command: { name }, argv: request }: Call,
): Pick<ScriptHead, "isReadOnly" | "allowsOom"> | undefined {
  const argv = withoutWrappers(request);
  if (name === "fcall") {
    const flags = scripting.librariesOf(session.tenantId).find(argv[1])?.[1].flags;
    if (flags === undefined) return undefined;
    return { isReadOnly: flags.includes("no-writes"), allowsOom: flags.includes("allow-oom") };
  }
  if (name !== "evalsha" && name !== "eval") return undefined;
  const text = name === "eval"
    ? argv[1]
    : scripting.table.find(session.tenantId, argv[1].toLowerCase()) ?? "";
  if (hasLongHead(text)) return undefined;
  const head = parseHead(text);
  return head instanceof ErrorReply || !head.hasShebang ? undefined : head;
}
