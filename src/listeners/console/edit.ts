// The console's edits of keys, as compare-and-set: the writes run only if the data that the page
// has shown is unchanged. One transaction checks the conditions and runs the writes. README.md
// gives the reasons for the design.

import { pushAll } from "../../base/arrays.ts";
import type { Bytes } from "../../base/bytes.ts";
import { MODULE_TYPES } from "../../commands/module_types.ts";
import { err, ErrorReply, type Reply } from "../../resp/reply.ts";
import { VERSION_NAME } from "../../server/clients/versions.ts";
import { runIfUnchanged } from "../http/transaction.ts";
import type { HttpExecutor } from "../http/types.ts";
import { type Argv, type Condition, type EditRequest, KEY_VERSION } from "./api_types.ts";

/**
 * The read commands that an edit may use. The script runs without ACL rules, so this list and
 * `WRITES` have only commands whose keys are all in argv, where they can be checked beforehand.
 */
const READS: ReadonlySet<Bytes> = new Set(
  ("TYPE EXISTS PTTL PEXPIRETIME DUMP STRLEN GETRANGE LLEN LRANGE LPOS HLEN HGET " +
    "HEXISTS HPEXPIRETIME SCARD SISMEMBER ZCARD ZSCORE ZRANGE XLEN XRANGE XREVRANGE XPENDING")
    .split(" ").concat(KEY_VERSION, MODULE_TYPES.map((type) => type.summaryCommand)),
);
const WRITES: ReadonlySet<Bytes> = new Set(
  ("UNLINK RENAMENX RESTORE EXPIRE PEXPIREAT PERSIST SET JSON.SET LPUSH RPUSH LPOP RPOP LSET " +
    "LINSERT LREM HSET HSETEX HDEL HPEXPIREAT SADD SREM ZADD ZREM XADD XDEL XACK XCLAIM")
    .split(" "),
);

/**
 * ARGV: the number of conditions; for each its read, its path, its reply and whether it is negated;
 * then the writes. Each list is preceded by its length.
 */
const COMPARE_AND_SET = `-- Compare-and-set of the Balsa console
local at = 0
local function word() at = at + 1 return ARGV[at] end
local function list()
  local words = {}
  for i = 1, tonumber(word()) do words[i] = word() end
  return words
end
local function canonical(reply)
  if not reply then return '_' end
  if type(reply) == 'number' then return string.format(':%.0f;', reply) end
  if type(reply) == 'string' then return '$' .. #reply .. ':' .. reply end
  if reply.ok then return canonical(reply.ok) end
  local items = {}
  for i = 1, #reply do items[i] = canonical(reply[i]) end
  return '*' .. #reply .. ':' .. table.concat(items)
end
for _ = 1, tonumber(word()) do
  local reply = redis.pcall(unpack(list()))
  if type(reply) == 'table' and reply.err then
    if reply.err:find('^WRONGTYPE') or reply.err:find('^NOGROUP') then return false end
    return reply
  end
  for _, index in ipairs(list()) do reply = type(reply) == 'table' and reply[index + 1] end
  local isEqual = canonical(reply) == word()
  if isEqual == (word() == '1') then return false end
end
local replies = {}
while at < #ARGV do
  local reply = redis.pcall(unpack(list()))
  if type(reply) == 'table' and reply.err then return reply end
  replies[#replies + 1] = reply
end
return replies`;

export interface EditOptions {
  readonly execute: HttpExecutor["execute"];
  readonly db: number;
  /** Why the user may not run a command. */
  readonly refusal: (argv: Argv) => ErrorReply | undefined;
}

/**
 * Runs the writes if all conditions hold. The user needs the permissions for these commands, but
 * none for scripts or transactions. For the reply, see `EditRequest`.
 */
export async function edit(
  request: EditRequest,
  { execute, db, refusal }: EditOptions,
): Promise<Reply> {
  const { conditions, writes, before, after } = request;
  const conditionReads = conditions.map(({ read }) => read);
  const unlisted = [...conditionReads, ...before, ...after].find(([name]) => !READS.has(name)) ??
    writes.find(([name]) => !WRITES.has(name));
  if (unlisted !== undefined) return err("an edit cannot have this command");
  for (const argv of [...writes, ...conditionReads]) {
    const refused = refusal(aclCommand(argv));
    if (refused !== undefined) return refused;
  }
  // EXEC compares the versions, whose canonical form is `:N;`. The script compares everything else.
  const watched = conditions.filter(isVersionCondition)
    .map(({ read: [, key], reply }) => ({ db, key, version: Number(reply.slice(1, -1)) }));
  const script = scriptOf(conditions.filter((each) => !isVersionCondition(each)), writes);
  // `before` and `after` stay outside the script. There they run only on this node, so they may
  // include commands such as DUMP, whose replies can differ between nodes.
  const steps = [...before, script, ...after];
  const refusals = steps.map((argv) => argv === script ? undefined : refusal(aclCommand(argv)));
  const allowed = steps.filter((_, i) => refusals[i] === undefined)
    .map((argv) => argv[0] === KEY_VERSION ? [VERSION_NAME, argv[1]] : argv);
  const replies = await runIfUnchanged(execute, allowed, { db, watched });
  if (replies === null || replies instanceof ErrorReply) return replies;
  let next = 0;
  const stepReplies = refusals.map((refused) => refused ?? replies[next++]);
  const writeReplies = stepReplies[before.length];
  if (!Array.isArray(writeReplies)) return writeReplies;
  return [stepReplies.slice(0, before.length), writeReplies, stepReplies.slice(before.length + 1)];
}

function isVersionCondition({ read }: Condition): boolean {
  return read[0] === KEY_VERSION;
}

/** The command whose permission a step needs. */
function aclCommand(argv: Argv): Argv {
  return argv[0] === KEY_VERSION ? ["TYPE", argv[1]] : argv;
}

function scriptOf(conditions: readonly Condition[], writes: readonly Argv[]): Argv {
  const argv = ["EVAL", COMPARE_AND_SET, "1", writes[0][1], `${conditions.length}`];
  const addList = (list: Argv) => pushAll(argv, [`${list.length}`, ...list]);
  for (const { read, path = [], reply, isNegated } of conditions) {
    addList(read);
    addList(path.map(String));
    argv.push(reply, isNegated ? "1" : "0");
  }
  writes.forEach(addList);
  return argv;
}
