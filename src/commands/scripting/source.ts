import type { Bytes } from "../../base/bytes.ts";
import { err, ErrorReply } from "../../resp/reply.ts";
import { splitInline } from "../../resp/inline.ts";
import { errQuoting } from "../help.ts";
import type { LuaSource } from "../../scripting/lua_engine.ts";
import { SINCE } from "../../state_versions.ts";

/** The options in the first line of a script. */
export interface ScriptHead {
  /** Whether the first line begins with `#!`. */
  readonly hasShebang: boolean;
  /** The flag no-writes: the script does not write. */
  readonly isReadOnly: boolean;
  /** The flag allow-oom: the script also runs when there is no space for more data. */
  readonly allowsFull: boolean;
  /** The length of the first line in bytes, without its line end. */
  readonly length: number;
}

const FLAGS: ReadonlySet<Bytes> = new Set([
  "no-writes",
  "allow-oom",
  "allow-stale",
  "no-cluster",
  "allow-cross-slot-keys",
  // A flag of Upstash, which @upstash/ratelimit sets: lock only the declared keys.
  "allow-key-locking",
]);

const NO_SHEBANG: ScriptHead = {
  hasShebang: false,
  isReadOnly: false,
  allowsFull: false,
  length: 0,
};

/**
 * Parses the first line of a script, `#!lua flags=no-writes,allow-stale`, or returns Redis's error.
 * Only no-writes and allow-oom have an effect. The other flags concern states that Balsa does not
 * have.
 */
export function parseHead(text: Bytes): ScriptHead | ErrorReply {
  if (!text.startsWith("#!")) return NO_SHEBANG;
  const length = text.indexOf("\n");
  if (length < 0) return err("Invalid script shebang");
  const [engine, ...options] = splitInline(text.slice(0, length)) ?? [];
  if (engine === undefined) return err("Invalid engine in script shebang");
  if (engine !== "#!lua") return errQuoting(`Unexpected engine in script shebang: ${engine}`);
  let isReadOnly = false;
  let allowsFull = false;
  for (const option of options) {
    if (!option.startsWith("flags=")) return errQuoting(`Unknown lua shebang option: ${option}`);
    const flags = option.slice(6);
    for (const flag of flags === "" ? [] : flags.split(",")) {
      if (!FLAGS.has(flag)) return errQuoting(`Unexpected flag in script shebang: ${flag}`);
      isReadOnly ||= flag === "no-writes";
      allowsFull ||= flag === "allow-oom";
    }
  }
  return { hasShebang: true, isReadOnly, allowsFull, length };
}

/** Returns the code as it is compiled and run at this version of the state machine. */
export function atVersion(source: LuaSource, version: number): LuaSource {
  return version >= SINCE.redis88Scripts ? source : { ...source, hasOldApi: true };
}
