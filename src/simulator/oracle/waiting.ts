import { type Bytes, toBuffer } from "../../base/bytes.ts";
import type { Pending } from "../../server/clients/session.ts";
import { decodeArguments } from "../../server/entries/batch.ts";
import { splitUser } from "../../server/entries/run_as.ts";
import type { NodeStorage } from "../../server/node_storage.ts";
import { isExpiredAt } from "../../storage/expiry_rule.ts";
import type { Change } from "../../storage/metadata/changes.ts";
import { compareIds, type StreamId } from "../../storage/streams/id.ts";
import type { OpenSession } from "../world.ts";

/** The type of data that a command waits for, by the command's name. */
const AWAITED_TYPES: Readonly<Record<string, string>> = {
  BLPOP: "list",
  BRPOP: "list",
  BLMPOP: "list",
  BLMOVE: "list",
  BRPOPLPUSH: "list",
  BZPOPMIN: "zset",
  BZPOPMAX: "zset",
  BZMPOP: "zset",
};
/** Commands that wake the readers of a group. XGROUP SETID does not, even if it gives them data. */
const WAKING_COMMANDS: ReadonlySet<string> = new Set([
  "xadd",
  "copy",
  "rename",
  "move",
  "xgroup|destroy",
  "xnack",
]);

interface BlockedCommand {
  readonly db: number;
  readonly keys: readonly Bytes[];
  readonly argv: readonly Bytes[];
}

/** A command that is blocked after an entry although its data is there; undefined: none. */
export function findUnservedWaiter({ ops, metadata }: NodeStorage): string | undefined {
  const { rows } = metadata.waiters;
  if (rows.length === 0) return undefined;
  const { index, logTimeMs } = ops.applied;
  const [entry] = metadata.changes.read(index - 1);
  const changes = entry?.index === index ? entry.changes : [];
  for (const [position, data] of rows) {
    // Row 0 holds the last queue position, and no command.
    if (position === 0) continue;
    const { db, keys, argv } = decodeBlockedCommand(data);
    const type = AWAITED_TYPES[argv[0].toUpperCase()];
    for (const key of keys) {
      const record = ops.findWithoutUse(db, key);
      // An expired key does not count, even if it is not deleted yet.
      const exists = record !== undefined &&
        !isExpiredAt(ops.applied, record.expireAtMs, logTimeMs);
      // A command without an awaited type is an XREADGROUP.
      const canBeServed = type === undefined
        ? isWoken(changes, db, key) && hasUndeliveredEntries(ops, db, key, argv, exists)
        : exists && record.type === type;
      if (canBeServed) return `${argv.join(" ")} in ${db} waits for ${key}, which is there`;
    }
  }
  return undefined;
}

/** A command that is blocked outside the log although its list or set is there; undefined: none. */
export function findUnservedUnlogged(
  { ops }: NodeStorage,
  waits: Iterable<BlockedCommand>,
): string | undefined {
  for (const { db, keys, argv } of waits) {
    if (AWAITED_TYPES[argv[0].toUpperCase()] === undefined) continue;
    const key = keys.find((each) => ops.findWithoutUse(db, each) !== undefined);
    if (key !== undefined) return `${argv.join(" ")} in ${db} is not logged, and ${key} is there`;
  }
  return undefined;
}

function decodeBlockedCommand(data: Bytes): BlockedCommand {
  const fields = decodeArguments(toBuffer(data));
  // From the fourth field on: the database, the number of keys, the keys, and the command.
  const [db, count] = fields.slice(3, 5).map(Number);
  return { db, keys: fields.slice(5, 5 + count), argv: splitUser(fields.slice(5 + count)).argv };
}

/** Whether commands that wait for a stream are tried again after its last change. */
function isWoken(changes: readonly Change[], db: number, key: Bytes): boolean {
  const last = changes.findLast((each) =>
    each.kind === "swap"
      ? each.db === db || Number(each.key) === db
      : each.db === db && (each.kind === "flush" || each.key === key)
  );
  return last !== undefined && (last.kind !== "set" || WAKING_COMMANDS.has(last.command));
}

/** For XREADGROUP: whether there are entries that its group has not got, or the group is gone. */
function hasUndeliveredEntries(
  ops: NodeStorage["ops"],
  db: number,
  key: Bytes,
  argv: readonly Bytes[],
  exists: boolean,
): boolean {
  const stream = exists ? ops.collection(db, key, "stream") : undefined;
  const group = stream?.group(argv[2]);
  if (stream === undefined || group === undefined) return true;
  return stream.last !== undefined && compareIds(stream.last, group.lastId) > 0;
}

/** By blocked read: the last id of its stream when the read was blocked. */
const lastIdAtBlock = new WeakMap<object, StreamId>();
const NO_ENTRY: StreamId = { ms: 0, seq: 0 };

/** Notes what `$` stands for in an XREAD that has just been blocked. */
export function recordBlockedXread({ ops }: NodeStorage, { session, db, argv }: Pending): void {
  if (session.blocked === undefined || argv[0] !== "XREAD") return;
  const key = argv[argv.length - 2];
  const exists = ops.findWithoutUse(db, key) !== undefined;
  const stream = exists ? ops.collection(db, key, "stream") : undefined;
  lastIdAtBlock.set(session.blocked, stream?.lastId ?? NO_ENTRY);
}

/** An XREAD that is blocked on this node although an entry has come since; undefined: none. */
export function findUnservedXread(
  { ops }: NodeStorage,
  sessions: Iterable<OpenSession>,
): string | undefined {
  const { logTimeMs } = ops.applied;
  for (const { isLive, blocked, operations: [oldest], db } of sessions) {
    const argv = oldest?.argv ?? [];
    if (!isLive || blocked === undefined || argv[0] !== "XREAD") continue;
    const key = argv[argv.length - 2] as Bytes;
    const record = ops.findWithoutUse(db, key);
    const exists = record !== undefined && !isExpiredAt(ops.applied, record.expireAtMs, logTimeMs);
    const last = exists ? ops.collection(db, key, "stream")?.last : undefined;
    const idAtBlock = lastIdAtBlock.get(blocked);
    if (idAtBlock !== undefined && last !== undefined && compareIds(last, idAtBlock) > 0) {
      return `${argv.join(" ")} in ${db}, since ${idAtBlock.ms}-${idAtBlock.seq}`;
    }
  }
  return undefined;
}
