import type { Bytes } from "../../base/bytes.ts";
import { err, ErrorReply, SYNTAX_ERROR } from "../../resp/reply.ts";
import { databaseNumber } from "../../storage/databases.ts";
import type { ClientView } from "../client_view.ts";
import { errQuoting, quoted } from "../help.ts";
import type { ClientsView } from "../local_context.ts";
import { OptionParser } from "../option_parser.ts";
import { optionName, parseOffset } from "../parse.ts";
import { ageSecondsOf, flagsOf, idleSecondsOf, parseClientType } from "./client_info.ts";

/** The calling client, and the node whose clients are selected. */
export interface FilterContext {
  readonly client: Pick<ClientView, "id">;
  readonly node: ClientsView;
}

/** Whether a client is selected. */
export type ClientFilter = (client: ClientView) => boolean;

/** Makes the filter of an option. `title` is the option's name for errors, as "NOT-DB". */
type Parse = (value: Bytes, context: FilterContext, title: string) => ClientFilter | ErrorReply;

const ID_NOT_POSITIVE = err("client-id should be greater than 0");

/** The options that also exist with the prefix NOT-. */
const NEGATABLE_OPTIONS: ReadonlyMap<string, Parse> = new Map<string, Parse>([
  ["addr", (value) => (client) => client.remoteAddress === value],
  ["laddr", (value) => (client) => client.localAddress === value],
  ["ip", (value) => (client) => client.remoteAddress.replace(/^\[|\]?:\d+$/g, "") === value],
  ["name", (value) => (client) => value !== "" && client.name === value],
  ["lib-name", (value) => (client) => value !== "" && client.libName === value],
  ["lib-ver", (value) => (client) => value !== "" && client.libVersion === value],
  ["type", (value) => {
    const type = parseClientType(value);
    return type instanceof ErrorReply ? type : (client) => client.type === type;
  }],
  ["user", (value, { node }) => {
    if (node.acl.user(value) === undefined) return errQuoting(`No such user '${quoted(value)}'`);
    return (client) => client.user === value;
  }],
  ["db", (value, { node }, title) => {
    const db = parseOffset(value);
    if (db === undefined) return err(`${title} is not an integer or out of range`);
    if (db >= 0 && db < node.databaseCount) return (client) => databaseNumber(client.db) === db;
    return err(`${title} number should be between 0 and ${node.databaseCount - 1}`);
  }],
  ["flags", lettersOption("flags", /^[OSMPxbtRBdcuAUreTIiEN]*$/, flagsOf)],
  ["capa", lettersOption("capa", /^r*$/, (client) => client.acceptsRedirects ? "r" : "")],
]);

const OTHER_OPTIONS: ReadonlyMap<string, Parse> = new Map<string, Parse>([
  ["maxage", minSeconds("maxage", ageSecondsOf)],
  ["idle", minSeconds("idle", idleSecondsOf)],
  ["skipme", (value, { client: caller }) => {
    const answer = optionName(value);
    if (answer !== "yes" && answer !== "no") return SYNTAX_ERROR;
    return (client) => answer === "no" || client.id !== caller.id;
  }],
]);

/** An option that selects the clients with all of its letters. */
function lettersOption(name: string, valid: RegExp, read: (client: ClientView) => string): Parse {
  return (value, _context, title) => {
    if (valid.test(value)) {
      const wanted = [...new Set(value)];
      return (client) => wanted.every((each) => read(client).includes(each));
    }
    const filter = title.startsWith("NOT-") ? title : "provided";
    return errQuoting(`Unknown ${name} found in the ${filter} filter: ${quoted(value)}`);
  };
}

function minSeconds(name: string, read: (client: ClientView, nowMs: number) => number): Parse {
  return (value, { node }) => {
    const seconds = parseOffset(value);
    if (seconds === undefined) return err(`${name} is not an integer or out of range`);
    if (seconds < 1) return err(`${name} should be greater than 0`);
    const nowMs = node.monotonicMs();
    return (client) => read(client, nowMs) >= seconds;
  };
}

/**
 * Parses the options of CLIENT LIST and CLIENT KILL, which are those of Redis and of Valkey. A
 * client must match all; of a repeated option the last one counts. `skipsMe`: the default of
 * SKIPME.
 */
export function parseClientFilter(
  context: FilterContext,
  argv: readonly Bytes[],
  skipsMe: boolean,
): ClientFilter | ErrorReply {
  const filters = new Map<string, ClientFilter>();
  if (skipsMe) filters.set("skipme", (client) => client.id !== context.client.id);
  for (const parser = new OptionParser(argv, 2); !parser.isDone;) {
    const option = parser.takeName();
    const name = option.replace(/^not-/, "");
    if (parser.isDone) return SYNTAX_ERROR;
    let filter: ClientFilter | ErrorReply;
    if (name === "id") {
      const ids = takeIntegers(parser);
      if (ids.length === 0 || ids.some((id) => id < 1)) return ID_NOT_POSITIVE;
      const wanted = new Set(ids);
      filter = (client) => wanted.has(client.id);
    } else {
      const parse = NEGATABLE_OPTIONS.get(name) ?? OTHER_OPTIONS.get(option);
      filter = parse?.(parser.take(), context, option.toUpperCase()) ?? SYNTAX_ERROR;
    }
    if (filter instanceof ErrorReply) return filter;
    const matches = filter;
    const isNegated = name !== option;
    filters.set(option, isNegated ? (client) => !matches(client) : matches);
  }
  const all = [...filters.values()];
  return (client) => all.every((filter) => filter(client));
}

function takeIntegers(parser: OptionParser): number[] {
  const integers: number[] = [];
  for (let integer; (integer = parseOffset(parser.word)) !== undefined; parser.skip()) {
    integers.push(integer);
  }
  return integers;
}

/** Closes the clients that CLIENT KILL selects on one node. Returns their number. */
export function killClients(context: FilterContext, argv: readonly Bytes[]): number | ErrorReply {
  const isOldForm = argv.length === 3;
  const args = isOldForm ? [argv[0], argv[1], "addr", argv[2]] : argv;
  const filter = parseClientFilter(context, args, /* skipsMe */ !isOldForm);
  if (filter instanceof ErrorReply) return filter;
  const victims = [...context.node.clients()].filter(filter);
  // The calling client still receives the reply.
  for (const victim of victims) victim.close(/* now */ victim.id !== context.client.id);
  return victims.length;
}
