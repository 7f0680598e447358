import { withoutLineBreaks } from "../base/byte_text.ts";
import type { Bytes } from "../base/bytes.ts";
import { err, ErrorReply, type Reply, Status } from "../resp/reply.ts";

/** The most bytes of a client's arguments that Redis quotes in an error. */
const QUOTED_BYTES_MAX = 128;

/** The reply of `NAME HELP`: Redis's first line, `lines`, and the line about HELP itself. */
export function helpReply(name: string, lines: readonly string[]): readonly Reply[] {
  return [
    `${name} <subcommand> [<arg> [value] [opt] ...]. Subcommands are:`,
    ...lines,
    "HELP",
    "    Print this help.",
  ].map((line) => new Status(line));
}

/**
 * An `ERR` reply that quotes client bytes. As in Redis, CR and LF are removed at the end and become
 * spaces elsewhere, so that the reply stays one line.
 */
export function errQuoting(text: Bytes): ErrorReply {
  return err(oneLine(text));
}

/** Like `errQuoting`, with the error code NOGROUP. */
export function noGroup(text: Bytes): ErrorReply {
  return new ErrorReply(oneLine(`NOGROUP ${text}`));
}

export function oneLine(text: Bytes): Bytes {
  // A regular expression for the trailing line breaks would take quadratic time.
  let end = text.length;
  while (text[end - 1] === "\r" || text[end - 1] === "\n") end--;
  return withoutLineBreaks(text.slice(0, end));
}

/** Client bytes as C's `%.{limit}s` prints them: up to the first NUL, at most `limit` bytes. */
export function quoted(bytes: Bytes, limit = Infinity): Bytes {
  const nul = bytes.indexOf("\0");
  return bytes.slice(0, Math.min(limit, nul < 0 ? bytes.length : nul));
}

/** The start of a client's argument, as much of it as an error quotes. */
export function quotedStart(bytes: Bytes): Bytes {
  return quoted(bytes, QUOTED_BYTES_MAX);
}

/** Redis's error for an unknown subcommand of a command that has no subcommand table. */
export function unknownSubcommandOrArity(name: string, subcommand: Bytes): ErrorReply {
  const shown = quotedStart(subcommand);
  return errQuoting(
    `unknown subcommand or wrong number of arguments for '${shown}'. ` +
      `Try ${name.toUpperCase()} HELP.`,
  );
}

/** Redis's error for a command that does not exist. */
export function unknownCommand(argv: readonly Bytes[]): ErrorReply {
  let args = "";
  for (let i = 1; i < argv.length && args.length < QUOTED_BYTES_MAX; i++) {
    args += `'${quoted(argv[i], QUOTED_BYTES_MAX - args.length)}' `;
  }
  const rest = argv.length === 1 ? "" : `, with args beginning with: ${args}`;
  return errQuoting(`unknown command '${quotedStart(argv[0])}'${rest}`);
}
