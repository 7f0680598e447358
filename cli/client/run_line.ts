import { pushAll } from "../../src/base/arrays.ts";
import { type Bytes, utf8Encode } from "../../src/base/bytes.ts";
import { splitInline } from "../../src/resp/inline.ts";
import type { Reply } from "../../src/resp/reply.ts";
import { fieldsOf } from "./reply_fields.ts";
import type { CliSession } from "./session.ts";

const CLEAR_SCREEN = "\x1b[H\x1b[2J";

/** The outcome of a line. */
export type LineOutcome = "done" | "failed" | "quit";

/** Runs one line as redis-cli does, from the prompt or a pipe. Throws ConnectionError. */
export async function runLine(session: CliSession, line: Bytes): Promise<LineOutcome> {
  const args = splitInline(line);
  if (args === undefined) return refuse(session, "Invalid argument(s)");
  switch (args[0]?.toLowerCase()) {
    case undefined:
      return "done";
    case "quit":
    case "exit":
      return "quit";
    case "clear":
      session.write(CLEAR_SCREEN);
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

function refuse(session: CliSession, message: string): LineOutcome {
  session.write(`${message}\n`);
  return "failed";
}

const INTRODUCTION = `Type a command and its arguments: SET greeting "hello world"
  help COMMAND      what a command does
  help @GROUP       the commands of a group: @string, @generic, @connection, @server …
  connect HOST PORT talk to another server
  clear             clear the screen
  quit              leave (also Ctrl-D)
`;

/** Returns the text of `help …`. The descriptions come from the server's COMMAND DOCS. */
async function commandHelp(session: CliSession, topic: readonly string[]): Promise<string> {
  if (topic.length === 0) return INTRODUCTION;
  if (topic[0].startsWith("@")) return await groupHelp(session, topic[0].slice(1).toLowerCase());
  const docs = [...fieldsOf(await session.callSeparately("COMMAND", "DOCS", utf8Encode(topic[0])))];
  const [first] = docs;
  if (first === undefined) return `No help for ${topic[0]}\n`;
  let [name, doc] = first;
  const subcommands = [...fieldsOf(fieldOf(doc, "subcommands") ?? null)];
  if (topic.length > 1) {
    const wanted = `${topic[0]}|${topic[1]}`.toLowerCase();
    const found = subcommands.find(([key]) => key.toLowerCase() === wanted);
    if (found === undefined) return `No help for ${topic.join(" ")}\n`;
    [name, doc] = found;
  }
  const lines = [syntaxLine(name, doc)];
  for (const field of ["summary", "since", "group", "complexity"]) {
    const value = fieldOf(doc, field);
    if (typeof value === "string") lines.push(`${field}: ${value}`);
  }
  if (topic.length === 1 && subcommands.length > 0) {
    pushAll(lines, subcommands.map(([key, value]) => `  ${syntaxLine(key, value)}`));
  }
  return "\n" + lines.map((line) => `  ${line}\n`).join("") + "\n";
}

async function groupHelp(session: CliSession, group: string): Promise<string> {
  const docs = [...fieldsOf(await session.callSeparately("COMMAND", "DOCS"))]
    .filter(([, doc]) => fieldOf(doc, "group") === group)
    .sort(([a], [b]) => a < b ? -1 : 1);
  if (docs.length === 0) return `No commands in the group ${group}\n`;
  return docs
    .map(([name, doc]) => `  ${name.toUpperCase().padEnd(16)} ${fieldOf(doc, "summary") ?? ""}\n`)
    .join("");
}

function fieldOf(doc: Reply, name: string): Reply | undefined {
  return fieldsOf(doc).get(name);
}

function listOf(reply: Reply | undefined): readonly Reply[] {
  return Array.isArray(reply) ? reply : [];
}

function syntaxLine(name: string, doc: Reply): string {
  const args = listOf(fieldOf(doc, "arguments")).map((argument) => syntaxOf(argument));
  return [name.replace("|", " ").toUpperCase(), ...args].join(" ");
}

/** Formats an argument as in the Redis documentation: `[EX seconds | PX milliseconds]`. */
function syntaxOf(argument: Reply): string {
  const type = fieldOf(argument, "type");
  const token = fieldOf(argument, "token");
  const flags = listOf(fieldOf(argument, "flags")).map(flagText);
  const parts = listOf(fieldOf(argument, "arguments")).map((part) => syntaxOf(part));
  const shownName = fieldOf(argument, "display_text") ?? fieldOf(argument, "name");
  let text = type === "pure-token" ? "" : String(shownName);
  if (type === "oneof") text = parts.join("|");
  if (type === "block") text = parts.join(" ");
  if (typeof token === "string") text = text === "" ? token : `${token} ${text}`;
  if (flags.includes("multiple")) text = `${text} [${text} …]`;
  return flags.includes("optional") ? `[${text}]` : text;
}

function flagText(flag: Reply): string {
  return typeof flag === "object" && flag !== null && "text" in flag
    ? String(flag.text)
    : String(flag);
}
