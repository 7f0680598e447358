import type { Bytes } from "../../base/bytes.ts";
import { MapReply, OK, type Reply, SYNTAX_ERROR } from "../../resp/reply.ts";
import { IN_TURN, localContainer } from "../define_local.ts";
import { helpReply } from "../help.ts";
import type { LocalContext } from "../local_context.ts";
import type { ContainerCommand } from "../command.ts";
import { REDACTED } from "../redact.ts";

/** CONFIG GET parameter [parameter …] */
function get({ node }: LocalContext, argv: readonly Bytes[]): Reply {
  const found = new Map<string, readonly [Bytes, Bytes]>();
  for (let i = 2; i < argv.length; i++) {
    for (const [name, value] of node.configGet(argv[i])) {
      const key = name.toLowerCase();
      if (!found.has(key)) found.set(key, [name, value]);
    }
  }
  return new MapReply([...found.values()]);
}

/** CONFIG SET parameter value [parameter value …] */
function set({ node }: LocalContext, argv: readonly Bytes[]): Reply | Promise<Reply> {
  if (argv.length % 2 === 1) return SYNTAX_ERROR;
  const pairs: [Bytes, Bytes][] = [];
  for (let i = 2; i < argv.length; i += 2) pairs.push([argv[i], argv[i + 1]]);
  const outcome = node.configSet(pairs);
  return outcome instanceof Promise ? outcome.then((error) => error ?? OK) : outcome ?? OK;
}

/** CONFIG RESETSTAT */
function resetStat({ node }: LocalContext): Reply {
  node.configResetStat();
  return OK;
}

/** CONFIG REWRITE */
function rewrite({ node }: LocalContext): Reply {
  return node.configRewrite() ?? OK;
}

const HELP_LINES = [
  "GET <pattern>",
  "    Return parameters matching the glob-like <pattern> and their values.",
  "SET <directive> <value>",
  "    Set the configuration <directive> to <value>.",
  "RESETSTAT",
  "    Reset statistics reported by the INFO command.",
  "REWRITE",
  "    Rewrite the configuration file.",
];

/** The parameters whose values are never shown. */
export const SECRET_PARAMETERS: RegExp =
  /^(requirepass|(master|primary)(auth|user)|tls-(client-)?key-file-pass)$/i;

function redact(argv: readonly Bytes[]): readonly Bytes[] {
  return argv.map((each, i) => SECRET_PARAMETERS.test(argv[i - 1] ?? "") ? REDACTED : each);
}

/** The command CONFIG. */
export const configCommand: ContainerCommand = {
  ...localContainer("config", [
    ["get", -3, get, IN_TURN],
    ["set", -4, set],
    ["resetstat", 2, resetStat],
    ["rewrite", 2, rewrite],
    ["help", 2, () => helpReply("CONFIG", HELP_LINES)],
  ]),
  redact,
};
