import { assert } from "../../../base/assert.ts";
import type { Bytes } from "../../../base/bytes.ts";
import type { DataCommand } from "../../../commands/command.ts";
import type { DataContext } from "../../../commands/data_context.ts";
import { runCommand } from "../../../commands/run.ts";
import { quotedStart } from "../../../commands/help.ts";
import { loadExpiry, loadValue } from "../../../commands/keys/dump.ts";
import { commandToAdd } from "../../../commands/rdb/parts.ts";
import { readValue } from "../../../commands/rdb/read.ts";
import { commandAt, since } from "../../../commands/since.ts";
import { resolve } from "../../../commands/table.ts";
import { err, ErrorReply, OK, type Reply, Status } from "../../../resp/reply.ts";
import { SINCE } from "../../../state_versions.ts";
import {
  databaseId,
  isStaging,
  stagingOf,
  type TenantId,
  tenantOf,
} from "../../../storage/databases.ts";
import type { SourceState, SourceTable } from "../../../storage/metadata/source.ts";
import { Aborted } from "../../writes/undo.ts";

/**
 * The internal log command for replication from a _source_, the Redis master that REPLICAOF names.
 * No client can send it. It concerns the tenant of the database in which it runs.
 */
export const SOURCE_NAME = "\0source";

/** The step came from an earlier connection or REPLICAOF, and was ignored. */
export const STALE = 0;
/** The step was applied. */
export const DONE = 1;

type Step = (context: DataContext, source: SourceTable, args: readonly Bytes[]) => Reply;

/**
 * The steps that may follow SOURCE_NAME. Except for `follow` and `leave`, a step's first argument
 * is `run`, the number of the REPLICAOF that it belongs to.
 */
const STEPS: ReadonlyMap<Bytes, Step> = new Map<Bytes, Step>([
  ["follow", follow],
  ["leave", leave],
  ["link", ifCurrentRun(link)],
  ["load", ifCurrentRun(load)],
  ["keys", ifCurrentRun(keys)],
  ["part", ifCurrentRun(part)],
  ["loaded", ifCurrentRun(loaded)],
  ["renamed", ifCurrentRun(renamed)],
  ["commands", ifCurrentRun(commands)],
]);

/** `SOURCE_NAME, step, argument …` */
export const SOURCE: DataCommand = since(SINCE.redisReplication, {
  name: "replicaof",
  arity: -2,
  path: "write",
  refusedOnReplica: false,
  isStep: true,
  run(context, [, name, ...args]) {
    const source = context.sources?.of(context.tenantId);
    const step = STEPS.get(name);
    assert(source !== undefined && step !== undefined, "only a leader writes these words");
    return step(context, source, args);
  },
});

/** Whether a logged command is REPLICAOF with an address. */
export function isFollowStep(argv: readonly Bytes[]): boolean {
  return argv[0] === SOURCE_NAME && argv[1] === "follow";
}

/** Makes a step do nothing unless its first argument is the number of the current REPLICAOF. */
function ifCurrentRun(step: Step): Step {
  return (context, source, [run, ...args]) => {
    const { state } = source;
    const isCurrent = source.isFollowing && state.run === Number(run) && state.link !== "stopped";
    return isCurrent ? step(context, source, args) : STALE;
  };
}

/** `follow host port`: REPLICAOF host port */
function follow(context: DataContext, source: SourceTable, [host, port]: readonly Bytes[]): Reply {
  if (context.tenants.size > 0 && context.version < SINCE.tenantReplication) {
    return err("A cluster with tenants cannot follow another server: use balsa import --tenant");
  }
  const { state } = source;
  const isSame = state.host === host && state.port === Number(port) && state.link !== "stopped";
  if (isSame) return new Status("OK Already connected to specified master");
  clearStagingDatabases(context, context.tenantId);
  source.update({
    run: state.run + 1,
    host,
    port: Number(port),
    id: "",
    offset: -1,
    link: "connect",
    problem: "",
  });
  return OK;
}

/** `leave`: REPLICAOF NO ONE */
function leave(context: DataContext, source: SourceTable): Reply {
  clearStagingDatabases(context, context.tenantId);
  source.stopFollowing();
  return OK;
}

/** `link run state problem` */
function link(
  context: DataContext,
  source: SourceTable,
  [state, problem]: readonly Bytes[],
): Reply {
  // The connection of an incomplete full sync has ended.
  if (context.version >= SINCE.atomicSourceWrites) clearStagingDatabases(context, context.tenantId);
  source.update({ link: state as SourceState["link"], problem });
  return DONE;
}

/** `load run`: a full sync begins. Returns its number, the argument `load` of the next steps. */
function load(context: DataContext, source: SourceTable): Reply {
  clearStagingDatabases(context, context.tenantId);
  const loads = source.state.loads + 1;
  source.update({ link: "sync", problem: "", loads });
  return loads;
}

/** `keys run load (database key expiry version content) …`: some keys of a full sync */
function keys(context: DataContext, source: SourceTable, args: readonly Bytes[]): Reply {
  if (source.state.loads !== Number(args[0])) return STALE;
  const { notifier } = context;
  context.notifier = undefined;
  let refusal: ErrorReply | undefined;
  for (let at = 1; at < args.length && refusal === undefined; at += 5) {
    const [db, key, expireAtMs, version, content] = args.slice(at, at + 5);
    context.db = stagingOf(databaseId(context.tenantId, Number(db)));
    const atMs = expireAtMs === "" ? undefined : Number(expireAtMs);
    context.ops.del(context.db, key);
    if (loadValue(context, key, content, Number(version), atMs)) continue;
    refusal = err(`the value of key '${quotedStart(key)}' cannot be read`);
  }
  context.notifier = notifier;
  return refusal ?? DONE;
}

/**
 * `part run load database key expiry version content`: some elements of a large collection of a
 * full sync. Only the last part has the expiry. Since version 5.
 */
function part(context: DataContext, source: SourceTable, args: readonly Bytes[]): Reply {
  const [loadNumber, db, key, expireAtMs, , content] = args;
  if (source.state.loads !== Number(loadNumber) || source.state.link !== "sync") return STALE;
  const argv = commandToAdd(key, readValue(content, "redis", undefined, context.version));
  if (argv === undefined) return err(`the value of key '${quotedStart(key)}' cannot be read`);
  const command = resolve(argv);
  assert(!(command instanceof ErrorReply) && command.path === "write", "a part is a known write");
  const { notifier } = context;
  context.notifier = undefined;
  context.db = stagingOf(databaseId(context.tenantId, Number(db)));
  const reply = commandAt(context.version, command).run(context, argv);
  if (expireAtMs !== "") loadExpiry(context, key, Number(expireAtMs));
  context.notifier = notifier;
  return reply instanceof ErrorReply ? reply : DONE;
}

/**
 * `loaded run load id offset database library …`: the full sync is complete, and replaces the data
 */
function loaded(context: DataContext, source: SourceTable, args: readonly Bytes[]): Reply {
  const [loadNumber, id, offset, db, ...libraries] = args;
  if (source.state.loads !== Number(loadNumber)) return STALE;
  const { ops, tenant } = context;
  const refusal = context.scripting?.librariesOf(tenant.id)
    .restore(libraries, "flush", context.version);
  if (refusal !== undefined) return refusal;
  for (let number = 0; number < tenant.traits.databaseCount(context.databaseCount); number++) {
    const db = databaseId(tenant.id, number);
    if (ops.size(db) + ops.size(stagingOf(db)) > 0) ops.swap(db, stagingOf(db));
  }
  clearStagingDatabases(context, context.tenantId);
  context.held?.flush((db) => tenantOf(db) === tenant.id);
  context.onFlush();
  context.streams?.of(tenant.id).restart();
  source.update({
    id,
    offset: Number(offset),
    db: Number(db),
    link: "connected",
    problem: "",
  });
  return DONE;
}

/** `renamed run id offset new-id`: the source continues under another id, from this position */
function renamed(_: DataContext, source: SourceTable, args: readonly Bytes[]): Reply {
  const [id, offset, newId] = args;
  if (!isAt(source, id, offset)) return STALE;
  source.update({ id: newId, link: "connected", problem: "" });
  return DONE;
}

/**
 * `commands run id offset new-offset new-database (database count argument …) …`: the source's
 * commands between two offsets of its stream. The step does nothing unless the state is at
 * `offset`, so each command is applied once. If one fails, all are undone, and the leader stops
 * replicating.
 */
function commands(context: DataContext, source: SourceTable, args: readonly Bytes[]): Reply {
  const [id, offset, newOffset, db] = args;
  if (!isAt(source, id, offset)) return STALE;
  context.isFromSource = true;
  let problem = "";
  for (let at = 4; at < args.length && problem === "";) {
    const end = at + 2 + Number(args[at + 1]);
    context.db = databaseId(context.tenantId, Number(args[at]));
    problem = runSourceCommand(context, args.slice(at + 2, end));
    at = end;
  }
  context.isFromSource = false;
  const isDone = problem === "";
  if (!isDone && context.version >= SINCE.atomicSourceWrites) throw new Aborted(err(problem));
  source.update(
    isDone ? { offset: Number(newOffset), db: Number(db) } : { link: "stopped", problem },
  );
  return isDone ? DONE : err(problem);
}

function isAt({ state }: SourceTable, id: Bytes, offset: Bytes): boolean {
  return state.id === id && state.offset === Number(offset);
}

/** Runs a command of the source. Returns why the data may now differ from the source's, or "". */
function runSourceCommand(context: DataContext, argv: readonly Bytes[]): Bytes {
  const command = resolve(argv);
  if (command instanceof ErrorReply) return command.text;
  if (command.name === "publish" || command.name === "spublish") {
    const space = command.name === "publish" ? "channel" : "shard";
    context.scripting?.outlets.publish(context.tenantId, space, argv[1], argv[2]);
    context.effects?.add(argv);
    return "";
  }
  if (command.path === "local") return `ERR '${command.name}' changes no data here`;
  // The source sends PFCOUNT when it has cached the result in the key. No reply depends on that.
  if (command.path === "read") return "";
  const reply = runCommand(context, command, argv);
  return reply instanceof ErrorReply ? `'${quotedStart(argv[0])}' failed: ${reply.text}` : "";
}

/** Empties the databases that a full sync is loaded into: those of a tenant, or else all. */
export function clearStagingDatabases({ ops }: Pick<DataContext, "ops">, tenant?: TenantId): void {
  for (const db of ops.databases().filter(isStaging)) {
    if ((tenant === undefined || tenantOf(db) === tenant) && ops.size(db) > 0) ops.deleteAll(db);
  }
}
