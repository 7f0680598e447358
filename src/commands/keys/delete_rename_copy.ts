import type { Bytes } from "../../base/bytes.ts";
import {
  DB_OUT_OF_RANGE,
  err,
  ErrorReply,
  NO_SUCH_KEY,
  OK,
  type Reply,
  Status,
  SYNTAX_ERROR,
} from "../../resp/reply.ts";
import { SINCE } from "../../state_versions.ts";
import type { Command } from "../command.ts";
import type { DataContext } from "../data_context.ts";
import { KEY_TYPES } from "../../storage/types.ts";
import { moduleType } from "../module_types.ts";
import {
  ALL_KEYS,
  CHANGES_KEY,
  FIRST_KEY,
  ifMissing,
  readCommand,
  TWO_KEYS,
  writeCommand,
} from "../define.ts";
import { OptionParser } from "../option_parser.ts";
import { optionName, parseInt32 } from "../parse.ts";
import { verbatim } from "../rewrite.ts";
import { legacyFirstLivingKey } from "./legacy.ts";
import { tenantOf } from "../../storage/databases.ts";

const SAME_OBJECT = err("source and destination objects are the same");
const NO_TYPE = new Status("none");
const TYPE_NAMES = Object.fromEntries(KEY_TYPES.map((type) => [type, new Status(type)]));

/** DEL key [key ...], also UNLINK: storage frees large values without blocking in both cases. */
function del(context: DataContext, argv: readonly Bytes[]): Reply {
  let count = 0;
  for (let index = 1; index < argv.length; index++) {
    if (context.find(argv[index]) === undefined) continue;
    context.ops.del(context.db, argv[index]);
    context.notify("generic", "del", argv[index]);
    count++;
  }
  return count;
}

/** The no-op check of DEL: none of the keys exists. */
function delNoop(context: DataContext, argv: readonly Bytes[]): Reply | undefined {
  for (let i = 1; i < argv.length; i++) if (context.find(argv[i]) !== undefined) return undefined;
  return 0;
}

/** EXISTS key [key ...]. Does not update the keys' last use. */
function exists(context: DataContext, argv: readonly Bytes[]): Reply {
  let count = 0;
  for (let index = 1; index < argv.length; index++) {
    if (context.findWithoutUse(argv[index]) !== undefined) count++;
  }
  return count;
}

/** TOUCH key [key ...]. Updates the keys' last use even with CLIENT NO-TOUCH. */
function touch(context: DataContext, argv: readonly Bytes[]): Reply {
  context.noTouch = false;
  let count = 0;
  for (let index = 1; index < argv.length; index++) {
    if (context.find(argv[index]) !== undefined) count++;
  }
  return count;
}

/** TYPE key */
function type(context: DataContext, argv: readonly Bytes[]): Reply {
  const record = context.findWithoutUse(argv[1]);
  return record === undefined ? NO_TYPE : TYPE_NAMES[record.type];
}

/** RENAME key newkey */
function rename(context: DataContext, argv: readonly Bytes[]): Reply {
  if (context.find(argv[1]) === undefined) return NO_SUCH_KEY;
  if (argv[1] !== argv[2]) renameKey(context, argv[1], argv[2]);
  return OK;
}

/** RENAMENX key newkey */
function renamenx(context: DataContext, argv: readonly Bytes[]): Reply {
  if (context.find(argv[1]) === undefined) return NO_SUCH_KEY;
  if (context.find(argv[2]) !== undefined) return 0;
  renameKey(context, argv[1], argv[2]);
  return 1;
}

function renameKey(context: DataContext, from: Bytes, to: Bytes): void {
  const oldType = context.typeToOverwrite(to);
  const { ops, db } = context;
  const type = moduleType(ops.findWithoutUse(db, from)!.type);
  ops.rename(db, from, db, to);
  type?.onRenamed?.(context, from, to);
  context.notify("generic", "rename_from", from);
  context.notify("generic", "rename_to", to);
  context.notifyOverwritten(to, oldType);
}

/** COPY source destination [DB destination-db] [REPLACE] */
function copy(context: DataContext, argv: readonly Bytes[]): Reply {
  let toDb = context.db;
  let replace = false;
  for (const parser = new OptionParser(argv, 3); !parser.isDone;) {
    if (parser.accept("replace")) replace = true;
    else if (parser.accept("db", 1)) {
      const parsed = parseDb(context, parser.take());
      if (parsed instanceof ErrorReply) return parsed;
      toDb = parsed;
    } else return SYNTAX_ERROR;
  }
  if (toDb === context.db && argv[1] === argv[2]) return SAME_OBJECT;
  const record = context.find(argv[1]);
  if (record === undefined) return 0;
  const type = moduleType(record.type);
  if (!replace && context.findInDatabase(toDb, argv[2]) !== undefined) return 0;
  const oldType = context.typeToOverwrite(argv[2], toDb);
  context.ops.copy(context.db, argv[1], toDb, argv[2]);
  type?.onCopied?.(context, toDb, argv[2]);
  context.notify("generic", "copy_to", argv[2], toDb);
  context.notifyOverwritten(argv[2], oldType, toDb);
  return 1;
}

/** MOVE key db */
function move(context: DataContext, argv: readonly Bytes[]): Reply {
  const toDb = parseDb(context, argv[2]);
  if (toDb instanceof ErrorReply) return toDb;
  if (toDb === context.db) return SAME_OBJECT;
  if (context.find(argv[1]) === undefined) return 0;
  if (context.findInDatabase(toDb, argv[1]) !== undefined) return 0;
  context.ops.rename(context.db, argv[1], toDb, argv[1]);
  context.notify("generic", "move_from", argv[1]);
  context.notify("generic", "move_to", argv[1], toDb);
  return 1;
}

/** Parses a database number, or returns the error for a database that does not exist. */
function parseDb(context: DataContext, text: Bytes): number | ErrorReply {
  const db = parseInt32(text);
  if (db instanceof ErrorReply) return db;
  return context.database(db) ?? DB_OUT_OF_RANGE;
}

/** RANDOMKEY */
function randomkey(context: DataContext, _argv: readonly Bytes[]): Reply {
  const { ops, db, prng } = context;
  for (let attempt = 0; attempt < 100; attempt++) {
    const key = ops.randomKey(db, prng.next());
    if (key === undefined) return null;
    if (context.findSilently(key) !== undefined) return key;
  }
  // Nearly all keys have expired: return the first unexpired one.
  if (context.version < SINCE.randomKeyByPosition) return legacyFirstLivingKey(context);
  for (let before = Infinity; before !== 0;) {
    const { next, found } = ops.page(db, { before, count: 1000, gapsMax: Infinity });
    const live = found.find((record) => context.isListed(db, record));
    if (live !== undefined) return live.key;
    before = next;
  }
  return null;
}

/** DBSIZE. Expired keys count until they are deleted, as in Redis. */
function dbsize(context: DataContext, _argv: readonly Bytes[]): Reply {
  return context.ops.size(context.db);
}

/** FLUSHDB [ASYNC|SYNC] */
function flushdb(context: DataContext, argv: readonly Bytes[]): Reply {
  if (!isFlushSyntax(argv)) return SYNTAX_ERROR;
  context.ops.deleteAll(context.db);
  // `held` has the popped elements that await their delivery (`pop-delivery`).
  context.held?.flush((db) => db === context.db);
  context.onFlush();
  return OK;
}

/** FLUSHALL [ASYNC|SYNC] */
function flushall(context: DataContext, argv: readonly Bytes[]): Reply {
  if (!isFlushSyntax(argv)) return SYNTAX_ERROR;
  for (let number = 0, db; (db = context.database(number)) !== undefined; number++) {
    context.ops.deleteAll(db);
  }
  context.held?.flush((db) => tenantOf(db) === context.tenantId);
  context.onFlush();
  return OK;
}

function isFlushSyntax(argv: readonly Bytes[]): boolean {
  if (argv.length === 1) return true;
  const mode = optionName(argv[1]);
  return argv.length === 2 && (mode === "async" || mode === "sync");
}

/** SWAPDB index1 index2 */
function swapdb(context: DataContext, argv: readonly Bytes[]): Reply {
  const first = parseInt32(argv[1]);
  if (first instanceof ErrorReply) return err("invalid first DB index");
  const second = parseInt32(argv[2]);
  if (second instanceof ErrorReply) return err("invalid second DB index");
  const dbA = context.database(first);
  const dbB = context.database(second);
  if (dbA === undefined || dbB === undefined) return DB_OUT_OF_RANGE;
  if (dbA === dbB) return OK;
  context.ops.swap(dbA, dbB);
  context.held?.swap(dbA, dbB);
  return OK;
}

/** The commands on keys of any type, except iteration and OBJECT. */
export const keyspaceCommands: readonly Command[] = [
  writeCommand("del", -2, del, { keys: ALL_KEYS, rewrite: verbatim, noopReply: delNoop }),
  writeCommand("unlink", -2, del, { keys: ALL_KEYS, rewrite: verbatim, noopReply: delNoop }),
  readCommand("exists", -2, exists, { keys: ALL_KEYS }),
  readCommand("touch", -2, touch, { keys: ALL_KEYS }),
  readCommand("type", 2, type, { keys: FIRST_KEY }),
  writeCommand("rename", 3, rename, {
    keys: TWO_KEYS,
    rewrite: verbatim,
    noopReply: ifMissing(NO_SUCH_KEY),
  }),
  writeCommand("renamenx", 3, renamenx, {
    keys: TWO_KEYS,
    rewrite: verbatim,
    noopReply: ifMissing(NO_SUCH_KEY),
  }),
  writeCommand("copy", -3, copy, {
    keys: TWO_KEYS,
    denyOom: true,
    copiesData: "always",
    rewrite(argv, _reply, { ops, db }) {
      const type = moduleType(ops.findWithoutUse(db, argv[1])?.type ?? "none");
      return type?.isCopiedByRedis === false ? undefined : [argv];
    },
  }),
  writeCommand("move", 3, move, CHANGES_KEY),
  readCommand("randomkey", 1, randomkey, { readOnlyToken: false }),
  readCommand("dbsize", 1, dbsize),
  writeCommand("flushdb", -1, flushdb, { rewrite: verbatim }),
  writeCommand("flushall", -1, flushall, { rewrite: verbatim }),
  writeCommand("swapdb", 3, swapdb, { rewrite: verbatim }),
];
