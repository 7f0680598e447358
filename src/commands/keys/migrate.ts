import type { Bytes } from "../../base/bytes.ts";
import { parseInt64 } from "../../base/int64.ts";
import { err, ErrorReply, NOT_INTEGER, type Reply, SYNTAX_ERROR } from "../../resp/reply.ts";
import type { Command } from "../command.ts";
import { localCommand } from "../define_local.ts";
import { READS_AND_DELETES } from "../found_key.ts";
import type { LocalContext, MigrateRequest } from "../local_context.ts";
import { optionName, parseOffset } from "../parse.ts";
import { redactRange } from "../redact.ts";

const FIRST_OPTION_AT = 6;
/** The number of arguments of each option. */
const ARGUMENT_COUNTS: ReadonlyMap<string, number> = new Map([["auth", 1], ["auth2", 2]]);
const TIMEOUT_DEFAULT_MS = 1000;
/** Longer timeouts are reduced to this one, so that a silent target can't block others for ever. */
const TIMEOUT_MAX_MS = 600_000;

const KEY_AND_KEYS = err(
  "When using MIGRATE KEYS option, the key argument must be set to the empty string",
);

/** An option of a request, with the index of its name and of its last argument. */
interface OptionSpan {
  readonly name: string;
  readonly at: number;
  readonly last: number;
}

/** Yields the options of a request. KEYS, if present, is the last one. */
function* optionsOf(argv: readonly Bytes[]): Generator<OptionSpan> {
  for (let at = FIRST_OPTION_AT; at < argv.length; at++) {
    const name = optionName(argv[at]);
    const last = at + (ARGUMENT_COUNTS.get(name) ?? 0);
    yield { name, at, last };
    if (name === "keys") return;
    at = last;
  }
}

/** Returns the keys that a request names. */
function migratedKeys(argv: readonly Bytes[]): readonly Bytes[] {
  for (const { name, at } of optionsOf(argv)) {
    if (name === "keys") return argv[3] === "" ? argv.slice(at + 1) : [];
  }
  return [argv[3]];
}

/** Hides the arguments of AUTH and AUTH2. */
function redact(argv: readonly Bytes[]): readonly Bytes[] {
  const auths = [...optionsOf(argv)].filter(({ name }) => ARGUMENT_COUNTS.has(name));
  const lastAuth = auths.at(-1);
  return lastAuth === undefined ? argv : redactRange(argv, auths[0].at + 1, lastAuth.last);
}

function parseRequest(argv: readonly Bytes[]): MigrateRequest | ErrorReply {
  let copy = false;
  let replace = false;
  let credentials: readonly Bytes[] = [];
  for (const { name, at, last } of optionsOf(argv)) {
    if (last >= argv.length) return SYNTAX_ERROR;
    if (name === "copy") copy = true;
    else if (name === "replace") replace = true;
    else if (ARGUMENT_COUNTS.has(name)) credentials = argv.slice(at + 1, last + 1);
    else if (name !== "keys") return SYNTAX_ERROR;
    else if (argv[3] !== "") return KEY_AND_KEYS;
  }
  const timeoutMs = parseOffset(argv[5]);
  const targetDb = parseInt64(argv[4]);
  if (timeoutMs === undefined || targetDb === undefined) return NOT_INTEGER;
  return {
    host: argv[1],
    port: argv[2],
    keys: [...new Set(migratedKeys(argv))],
    targetDb: String(targetDb),
    timeoutMs: timeoutMs <= 0 ? TIMEOUT_DEFAULT_MS : Math.min(timeoutMs, TIMEOUT_MAX_MS),
    copy,
    replace,
    credentials,
  };
}

/**
 * MIGRATE host port key|"" destination-db timeout [COPY] [REPLACE] [AUTH password]
 * [AUTH2 username password] [KEYS key [key ...]]
 */
function migrate({ client, node }: LocalContext, argv: readonly Bytes[]): Reply | Promise<Reply> {
  const request = parseRequest(argv);
  return request instanceof ErrorReply ? request : node.migrate(client.db, request);
}

/**
 * MIGRATE runs on the node that receives it. The deletion of the moved keys goes through the log.
 */
export const migrateCommand: Command = localCommand("migrate", -6, migrate, {
  countsAsWrite: true,
  refusedOnReplica: true,
  inMulti: "refused",
  redact,
  keys: { first: 3, last: 3, step: 1 },
  keysAndFlags: (argv) => migratedKeys(argv).map((key) => ({ key, flags: READS_AND_DELETES })),
});
