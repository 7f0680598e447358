import type { Bytes } from "../../base/bytes.ts";
import { err, ErrorReply } from "../../resp/reply.ts";
import { splitInline } from "../../resp/inline.ts";
import { errQuoting } from "../help.ts";
import type { LuaSource } from "../../scripting/lua_engine.ts";
import { SINCE } from "../../state_versions.ts";

/** The slots that a script may use in a sharded cluster. "none": the script may not run there. */
export type SlotRule = "none" | "one" | "any";

export function slotRuleOf(flags: readonly Bytes[]): SlotRule {
  if (flags.includes("no-cluster")) return "none";
  return flags.includes("allow-cross-slot-keys") ? "any" : "one";
}

/** The options in the first line of a script. */
export interface ScriptHead {
  /** Whether the first line begins with `#!`. */
  readonly hasShebang: boolean;
  /** The flag no-writes: the script does not write. */
  readonly isReadOnly: boolean;
  /** The flag allow-oom: the script also runs when there is no space for more data. */
  readonly allowsOom: boolean;
  readonly slots: SlotRule;
  /** The length of the first line in bytes, without its line end. */
  readonly length: number;
}

/** The flags of scripts and functions, in the order in which FUNCTION LIST shows them. */
export const SCRIPT_FLAGS: readonly Bytes[] = [
  "no-writes",
  "allow-oom",
  "allow-stale",
  "no-cluster",
  "allow-cross-slot-keys",
  // A flag of Upstash, which @upstash/ratelimit sets: lock only the declared keys.
  "allow-key-locking",
];

/**
 * The maximum length of a `#!` line. It is limited because parsing the line needs many times its
 * size in memory.
 */
const HEAD_BYTES_MAX = 64 * 1024;
export const LONG_HEAD: ErrorReply = err(
  `A first line that begins with #! may have at most ${HEAD_BYTES_MAX} bytes`,
);

/** Whether the `#!` line is too long for a new script or library. */
export function hasLongHead(text: Bytes): boolean {
  return text.startsWith("#!") && text.indexOf("\n") > HEAD_BYTES_MAX;
}

const NO_SHEBANG: ScriptHead = {
  hasShebang: false,
  isReadOnly: false,
  allowsOom: false,
  slots: "any",
  length: 0,
};

/**
 * Parses the first line of a script, `#!lua flags=no-writes,allow-stale`, or returns Redis's error.
 * The flags allow-stale and allow-key-locking are accepted and have no effect.
 */
export function parseHead(text: Bytes): ScriptHead | ErrorReply {
  if (!text.startsWith("#!")) return NO_SHEBANG;
  const length = text.indexOf("\n");
  if (length < 0) return err("Invalid script shebang");
  const [engine, ...options] = splitInline(text.slice(0, length)) ?? [];
  if (engine === undefined) return err("Invalid engine in script shebang");
  if (engine !== "#!lua") return errQuoting(`Unexpected engine in script shebang: ${engine}`);
  const givenFlags: Bytes[] = [];
  for (const option of options) {
    if (!option.startsWith("flags=")) return errQuoting(`Unknown lua shebang option: ${option}`);
    if (option === "flags=") continue;
    for (const flag of option.slice("flags=".length).split(",")) {
      if (!SCRIPT_FLAGS.includes(flag)) {
        return errQuoting(`Unexpected flag in script shebang: ${flag}`);
      }
      givenFlags.push(flag);
    }
  }
  return {
    hasShebang: true,
    isReadOnly: givenFlags.includes("no-writes"),
    allowsOom: givenFlags.includes("allow-oom"),
    slots: slotRuleOf(givenFlags),
    length,
  };
}

/** Returns the code as it is compiled and run at this version of the state machine. */
export function atVersion(source: LuaSource, version: number): LuaSource {
  if (version >= SINCE.wideLuaIntegers) return source;
  return { ...source, legacy: version >= SINCE.redis88Scripts ? "32-bit" : "Redis 7.0" };
}
