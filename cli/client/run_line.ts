import type { Bytes } from "../../src/base/bytes.ts";
import { splitInline } from "../../src/resp/inline.ts";
import { commandHelp } from "./command_help.ts";
import type { CliSession } from "./session.ts";

/** The outcome of a line. `left`: the line asks to quit. */
export type LineOutcome = "done" | "failed" | "left";

/** Runs one line as redis-cli does, from the prompt or a pipe. Throws ConnectionError. */
export async function runLine(session: CliSession, line: Bytes): Promise<LineOutcome> {
  const args = splitInline(line);
  if (args === undefined) return refuse(session, "Invalid argument(s)");
  switch (args[0]?.toLowerCase()) {
    case undefined:
      return "done";
    case "quit":
    case "exit":
      return "left";
    case "clear":
      session.write("\x1b[H\x1b[2J");
      return "done";
    case "help":
    case "?":
      session.write(await commandHelp(session, args.slice(1)));
      return "done";
    case "connect":
      if (args.length !== 3) return refuse(session, "Usage: connect HOST PORT");
      await session.reconnectTo(args[1], Number(args[2]));
      return "done";
  }
  // `3 INCR visits` runs the command three times.
  const isRepeated = args.length > 1 && /^[+-]?\d+$/.test(args[0]);
  const times = isRepeated ? Number(args.shift()) : 1;
  if (times <= 0) return refuse(session, "Invalid repeat count");
  return await session.repeat(args, times) ? "done" : "failed";
}

function refuse(session: CliSession, why: string): LineOutcome {
  session.write(`${why}\n`);
  return "failed";
}
