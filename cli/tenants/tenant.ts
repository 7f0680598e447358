import process from "node:process";
import {
  AnswerError,
  isNodeError,
  PASSWORD_REMEDY,
  reportFailure,
} from "../admin/cluster_client.ts";
import type { RespClient } from "../client/resp_client.ts";
import { connectTo, type ServerAddress, serverAddress } from "../client/server_address.ts";
import { askToContinue } from "../confirm.ts";
import { keyCount } from "../data/tally.ts";
import { flagHelp, type FlagTable, parseCommandLine, switchFlag } from "../flags.ts";
import { formatTable } from "../format_table.ts";
import { UsageError } from "../usage_error.ts";
import { callTenant, listTenantsOfShards } from "./admin_client.ts";
import { credentialLines, issueCredentials, warnIfUnprotected } from "./credentials.ts";
import { LIMIT_FLAGS, TENANT_FLAGS } from "./flags.ts";
import { moveTenant, spread } from "./placement.ts";
import { parseClientCommandLine } from "../client_command_line.ts";

type Options = Readonly<Record<string, unknown>>;

interface Request {
  readonly client: RespClient;
  readonly address: ServerAddress;
  /** "" if none is given. */
  readonly name: string;
  /** The second operand. */
  readonly shard: string;
  readonly options: Options;
}

/** The result of an action: fields for --json, lines for the terminal. */
interface Outcome {
  readonly fields: object;
  readonly lines: readonly string[];
}

interface Action {
  readonly operand: "NAME" | "[NAME]" | "NAME SHARD";
  readonly summary: string;
  readonly flags?: FlagTable;
  /** Returns what is missing from the command line, or false. */
  readonly missing?: (options: Options) => string | false;
  readonly run: (request: Request) => Promise<Outcome>;
}

const ACTIONS: Readonly<Record<string, Action>> = {
  add: {
    operand: "NAME",
    summary: "Creates a tenant, and prints its URL and token. They are shown only once.",
    flags: LIMIT_FLAGS,
    run: add,
  },
  list: { operand: "[NAME]", summary: "Shows the usage and the limits of tenants.", run: list },
  set: {
    operand: "NAME",
    summary: "Changes the given limits of a tenant.",
    flags: LIMIT_FLAGS,
    missing: (options) =>
      limitArguments(options).length === 0 && "a limit, such as --maxmemory 500mb",
    run: set,
  },
  rotate: {
    operand: "NAME",
    summary: "Replaces the password of a tenant, and prints the new URL and token.",
    flags: {
      readonly: switchFlag("create or replace the read-only password"),
      "keep-old": switchFlag("keep the earlier passwords valid, until balsa tenant revoke --old"),
    },
    run: rotate,
  },
  revoke: {
    operand: "NAME",
    summary: "Revokes the earlier or the read-only passwords of a tenant.",
    flags: {
      old: switchFlag("the passwords that rotate --keep-old has kept"),
      readonly: switchFlag("all read-only passwords"),
    },
    missing: ({ old, readonly }) => old === readonly && "either --old or --readonly",
    run: revoke,
  },
  move: {
    operand: "NAME SHARD",
    summary: "Moves a tenant to another shard while it is in use.",
    run: move,
  },
  spread: {
    operand: "NAME",
    summary: "Spreads the keys of a tenant over all shards. Its clients then need Cluster mode.",
    flags: { yes: switchFlag("skip the confirmation") },
    run: async ({ address, name, options }) => {
      await spread(address, name, options.yes === true);
      return { fields: { name }, lines: [`tenant ${name} is spread over all shards`] };
    },
  },
  remove: {
    operand: "NAME",
    summary: "Deletes a tenant with all its data, and closes its connections.",
    flags: { yes: switchFlag("skip the confirmation (required without a terminal)") },
    missing: ({ yes }) =>
      !yes && !process.stdin.isTTY && "--yes without a terminal: it deletes all data of the tenant",
    run: remove,
  },
};

const COLUMNS = ["name", "keys", "used-memory", "connections", ...Object.keys(LIMIT_FLAGS)];

/** `balsa tenant ACTION`. Returns the exit code: 1 after an error. */
export async function tenant(args: readonly string[]): Promise<number> {
  // Flags may come before the action too.
  const allFlags = Object.values(ACTIONS)
    .reduce<FlagTable>((table, { flags }) => ({ ...table, ...flags }), TENANT_FLAGS);
  const { positionals, help } = parseCommandLine(allFlags, { args, mixed: true });
  const [verb = "", ...names] = positionals;
  const action = Object.hasOwn(ACTIONS, verb) ? ACTIONS[verb] : undefined;
  if (help) {
    console.log(action === undefined ? tenantHelp() : actionHelp(verb));
    return 0;
  }
  if (action === undefined) {
    throw new UsageError(`usage: balsa tenant ${Object.keys(ACTIONS).join("|")} [NAME] [FLAGS]`);
  }
  const { settings } = await parseClientCommandLine({ ...action.flags, ...TENANT_FLAGS }, {
    args,
    mixed: true,
  });
  const isOmitted = names.length === 0 && action.operand === "[NAME]";
  if (names.length !== action.operand.split(" ").length && !isOmitted) {
    throw new UsageError(`usage: ${usage(verb)}`);
  }
  const missing = action.missing?.(settings);
  if (missing) throw new UsageError(`tenant ${verb} needs ${missing}`);
  const address = serverAddress(settings);
  let client: RespClient | undefined;
  try {
    client = await connectTo(address);
    const request = {
      client,
      address,
      name: names[0] ?? "",
      shard: names[1] ?? "",
      options: settings,
    };
    const { fields, lines } = await action.run(request);
    console.log(settings.json ? JSON.stringify({ ok: true, ...fields }) : lines.join("\n"));
    return 0;
  } catch (error) {
    if (!isNodeError(error)) throw error;
    const text = error.message + (error.message.includes("NOAUTH ") ? ` ${PASSWORD_REMEDY}` : "");
    return reportFailure(text, settings);
  } finally {
    client?.close();
  }
}

function usage(verb: string): string {
  return `balsa tenant ${verb} ${ACTIONS[verb].operand} [FLAGS]`;
}

function tenantHelp(): string {
  return [
    "Usage: balsa tenant ACTION [NAME] [FLAGS]",
    "",
    "A tenant has its own databases, channels, functions and indexes. Its password selects it.",
    "",
    ...Object.entries(ACTIONS).map(([verb, { summary }]) => `  ${verb.padEnd(7)} ${summary}`),
    "",
    "balsa tenant ACTION --help shows the flags. All actions need an administrator's password.",
  ].join("\n");
}

function actionHelp(verb: string): string {
  const { summary, flags } = ACTIONS[verb];
  return [`Usage: ${usage(verb)}`, summary, flagHelp({ ...flags, ...TENANT_FLAGS })].join("\n\n");
}

function limitArguments(options: Options): string[] {
  return Object.keys(LIMIT_FLAGS)
    .flatMap((name) => options[name] === undefined ? [] : [name, String(options[name])]);
}

async function add({ client, address, name, options }: Request): Promise<Outcome> {
  await warnIfUnprotected(address);
  const fields = await issueCredentials(client, address, ["ADD", name, ...limitArguments(options)]);
  return { fields, lines: credentialLines(fields) };
}

async function list({ client, address, name }: Request): Promise<Outcome> {
  const tenants = await listTenantsOfShards(client, address, name || undefined);
  const columns = tenants[0]?.shard === undefined ? COLUMNS : COLUMNS.toSpliced(1, 0, "shard");
  const rows = tenants.map((each) => columns.map((column) => String(each[column] ?? "-")));
  const text = rows.length === 0
    ? "there are no tenants: balsa tenant add NAME creates one"
    : formatTable([columns, ...rows]);
  const shards = tenants[0]?.shards;
  const note = shards && tenants.some(({ shard }) => (shard ?? "spread") === "spread")
    ? [`a spread tenant's usage is the sum of ${shards} shards; its limits apply to each shard`]
    : [];
  const missing = tenants[0]?.["missing-shards"];
  if (missing) note.push(`warning: it lacks the usage of the shards that are down: ${missing}`);
  return { fields: { tenants }, lines: [text, ...note] };
}

async function move({ address, name, shard: wanted }: Request): Promise<Outcome> {
  const shard = await moveTenant(address, name, wanted);
  return { fields: { name, shard }, lines: [`tenant ${name} is on shard ${shard}`] };
}

async function set({ client, name, options }: Request): Promise<Outcome> {
  const limits = limitArguments(options);
  await callTenant(client, ["SET", name, ...limits]);
  return { fields: { name }, lines: [`tenant ${name} now has ${limits.join(" ")}`] };
}

async function rotate({ client, address, name, options }: Request): Promise<Outcome> {
  const args = ["ROTATE", name];
  if (options.readonly) args.push("READONLY");
  if (options["keep-old"]) args.push("KEEP");
  const fields = await issueCredentials(client, address, args);
  return { fields, lines: credentialLines(fields) };
}

async function revoke({ client, name, options }: Request): Promise<Outcome> {
  const revoked = await callTenant(client, ["REVOKE", name, options.old ? "OLD" : "READONLY"]);
  const line = `${revoked} ${revoked === 1 ? "password" : "passwords"} of tenant ${name} revoked`;
  return { fields: { name, revoked }, lines: [line] };
}

async function remove({ client, address, name, options }: Request): Promise<Outcome> {
  if (!options.yes) {
    const [{ keys, "missing-shards": missing }] = await listTenantsOfShards(client, address, name);
    const downNote = missing ? ", and those on the shards that are down" : "";
    console.error(`This deletes tenant ${name} with its ${keyCount(Number(keys))}${downNote}.`);
    if (!await askToContinue(process.stderr)) throw new AnswerError("nothing was changed");
  }
  await callTenant(client, ["REMOVE", name]);
  return { fields: { name }, lines: [`tenant ${name} is removed`] };
}
