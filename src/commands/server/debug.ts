import { withoutLineBreaks } from "../../base/byte_text.ts";
import type { Bytes } from "../../base/bytes.ts";
import {
  AnnouncedReply,
  BigNumberReply,
  BooleanReply,
  DoubleReply,
  err,
  ErrorReply,
  MapReply,
  NO_SUCH_KEY,
  OK,
  PushReply,
  type Reply,
  SequenceReply,
  SetReply,
  Status,
  VerbatimReply,
} from "../../resp/reply.ts";
import { databaseNumber } from "../../storage/databases.ts";
import { TENANT_UNITS } from "../../storage/meters/work_meter.ts";
import { NO_EXPIRY } from "../../storage/redis_operations.ts";
import type { DataCommand, LocalCommand } from "../command.ts";
import type { DataContext } from "../data_context.ts";
import { readCommand, SUBCOMMAND_KEY } from "../define.ts";
import { localCommand } from "../define_local.ts";
import { helpReply, unknownSubcommandOrArity } from "../help.ts";
import { murmurHash64 } from "../hyperloglogs/murmur_hash.ts";
import { valueOf } from "../keys/dump.ts";
import { encodingOf } from "../keys/encoding.ts";
import type { LocalContext, NodeView } from "../local_context.ts";
import { idleSecondsOf } from "../keys/use_elsewhere.ts";
import { optionName } from "../parse.ts";
import type { DumpedValue } from "../rdb/value.ts";
import { writeValue } from "../rdb/write.ts";

/** DEBUG PROTOCOL: a sample reply of each type, for tests of clients. */
const PROTOCOL_SAMPLES: Readonly<Record<string, Reply>> = {
  string: "Hello World",
  integer: 12345,
  double: new DoubleReply("3.141"),
  null: null,
  array: [0, 1, 2],
  set: new SetReply([0, 1, 2]),
  map: new MapReply([
    [0, new BooleanReply(false)],
    [1, new BooleanReply(true)],
    [2, new BooleanReply(false)],
  ]),
  attrib: new AnnouncedReply(
    new MapReply([["key-popularity", ["key:123", 90]]]),
    "Some real reply following the attribute",
  ),
  push: new SequenceReply([
    "Some real reply following the push reply",
    new PushReply(["server-cpu-usage", 42]),
  ]),
  bignum: new BigNumberReply("1234567999999999999999999999999999999"),
  true: new BooleanReply(true),
  false: new BooleanReply(false),
  verbatim: new VerbatimReply("txt", "This is a verbatim\nstring"),
};

const HELP_LINES = [
  "DIGEST",
  "    Return a digest of all keys and values of this node.",
  "DIGEST-VALUE <key> [<key> ...]",
  "    Return a digest of the value of each key.",
  "ERROR <string>",
  "    Return a Redis protocol error with <string> as message. Useful for clients",
  "    unit tests to simulate Redis errors.",
  "OBJECT <key>",
  "    Show how the value of a key is held.",
  "PAUSE-CRON <0|1>",
  "    Accepted; there is no cron.",
  "PROTOCOL <type>",
  "    Reply with a test value of the specified type. <type> can be: string,",
  "    integer, double, null, array, set, map, attrib, push, verbatim, true,",
  "    false, bignum.",
  "QUICKLIST-PACKED-THRESHOLD <size>",
  "    Accepted; elements of a list are held alike whatever their size.",
  "RELOAD [NOSAVE|NOFLUSH|MERGE|FILTERS]",
  "    Write what is in memory to state.db, forget it, and read it from there again.",
  "    FILTERS also drops the filters of key names. LOADAOF does the same as RELOAD.",
  "REPLYBUFFER <PEAK-RESET-TIME <ms>|RESIZING <0|1>>",
  "    Accepted; replies have no buffer of a size of its own.",
  "SET-ACTIVE-EXPIRE <0|1>",
  "    Whether this node, while it leads, deletes expired keys that nobody asks for.",
  "SLEEP <seconds>",
  "    Stop the server for <seconds>. Decimals allowed.",
];

/** DEBUG subcommand [argument …] */
function debug({ node, client }: LocalContext, argv: readonly Bytes[]): Reply {
  const subcommand = optionName(argv[1]);
  if (subcommand === "help" && argv.length === 2) return helpReply("DEBUG", HELP_LINES);
  if (subcommand === "reload" || (subcommand === "loadaof" && argv.length === 2)) {
    return reload(node, argv);
  }
  if (subcommand === "replybuffer" && argv.length === 4) return OK;
  if (argv.length === 3) {
    switch (subcommand) {
      case "sleep": {
        const seconds = Number.parseFloat(argv[2]);
        node.sleepBlocking(seconds > 0 ? seconds * 1000 : 0);
        return OK;
      }
      case "set-active-expire":
        node.setActiveExpire(argv[2] !== "0");
        return OK;
      case "quicklist-packed-threshold":
      case "pause-cron":
        return OK;
      case "error":
        return new ErrorReply(withoutLineBreaks(argv[2]));
      case "protocol":
        return protocolSample(optionName(argv[2]), client.protocol);
    }
  }
  return unknownSubcommandOrArity("debug", argv[1]);
}

function reload(node: NodeView, argv: readonly Bytes[]): Reply {
  const options = argv.slice(2).map(optionName);
  if (options.some((option) => !["nosave", "noflush", "merge", "filters"].includes(option))) {
    return err("DEBUG RELOAD only supports the MERGE, NOFLUSH and NOSAVE options.");
  }
  node.reload(options.includes("filters"));
  return OK;
}

/** The reply of DEBUG PROTOCOL. */
export function protocolSample(type: string, protocol: 2 | 3): Reply {
  const sample = Object.hasOwn(PROTOCOL_SAMPLES, type) ? PROTOCOL_SAMPLES[type] : undefined;
  if (type === "push" && protocol === 2) {
    return err("RESP2 is not supported by this command");
  }
  if (sample !== undefined) return sample;
  return err(
    "Wrong protocol type name. Please use one of the following: " +
      "string|integer|double|bignum|null|array|set|map|attrib|push|verbatim|true|false",
  );
}

/** The command DEBUG. */
export const debugCommand: LocalCommand = {
  ...localCommand("debug", -2, debug, { readOnlyToken: false }),
  onData: debugOnData,
};

/** The number of 32-bit words in a digest, which is shown as 40 hex digits, as in Redis. */
const DIGEST_WORDS = 5;

/** A digest that does not depend on the order of its parts. */
class Digest {
  readonly #words = new Uint32Array(DIGEST_WORDS);

  /** Adds a part to the digest. */
  add(part: Bytes): void {
    for (let i = 0; i < DIGEST_WORDS; i++) {
      const { high, low } = murmurHash64(part, i + 1);
      this.#words[i] ^= high ^ low;
    }
  }

  get text(): Bytes {
    return [...this.#words].map((word) => word.toString(16).padStart(8, "0")).join("");
  }
}

/** Returns a digest of a value, independent of its encoding and of the order of a set or hash. */
function digestOf({ ops, db }: DataContext, value: DumpedValue): Bytes {
  const digest = new Digest();
  digest.add(value.type);
  const add = (...parts: readonly (Bytes | number)[]) => {
    ops.work.spendOfTenant(db, TENANT_UNITS.digest);
    digest.add(parts.map((part) => `${String(part).length} ${part}`).join(""));
  };
  if (value.type === "string") add(value.value);
  else if (value.type === "list") value.items.forEach((item, at) => add(at, item));
  else if (value.type === "set") { for (const member of value.items) add(member); }
  else if (value.type === "zset") { for (const each of value.members) add(each.name, each.score); }
  else if (value.type === "hash") {
    for (const { name, value: text, expireAtMs } of value.fields) add(name, text, expireAtMs);
  } else add(writeValue(value));
  return digest.text;
}

/** DEBUG OBJECT key. Addresses and the LRU clock are 0, as Balsa has neither. */
function debugObject(context: DataContext, argv: readonly Bytes[]): Reply {
  const record = context.findSilently(argv[2]);
  if (record === undefined) return NO_SUCH_KEY;
  const idleS = idleSecondsOf(context.ops, context.db, argv[2], context.keyUseElsewhere);
  if (idleS instanceof ErrorReply) return idleS;
  // The length does not include the type byte.
  const length = writeValue(valueOf(context, argv[2], record)).length - 1;
  const encoding = encodingOf(context, argv[2], record);
  return new Status(
    `Value at:0x0 refcount:1 encoding:${encoding} serializedlength:${length} ` +
      `lru:0 lru_seconds_idle:${idleS}`,
  );
}

/** DEBUG DIGEST-VALUE [key …] */
function digestValue(context: DataContext, argv: readonly Bytes[]): Reply {
  return argv.slice(2).map((key) => {
    const record = context.findSilently(key);
    const digest = record === undefined
      ? "0".repeat(40)
      : digestOf(context, valueOf(context, key, record));
    return new Status(digest);
  });
}

/** DEBUG DIGEST: the digest of all keys in all databases. */
function digest(context: DataContext): Reply {
  const selectedDb = context.db;
  const totalDigest = new Digest();
  for (const db of context.ops.databases(context.tenantId)) {
    context.db = db;
    for (const key of context.ops.keys(context.db)) {
      const record = context.findSilently(key);
      if (record === undefined) continue;
      const expiry = record.expireAtMs === NO_EXPIRY ? "" : "!!expire!!";
      const value = digestOf(context, valueOf(context, key, record));
      totalDigest.add(`${databaseNumber(context.db)} ${key.length} ${key}${value}${expiry}`);
    }
  }
  context.db = selectedDb;
  return new Status(totalDigest.text);
}

const DATA_SUBCOMMANDS: ReadonlyMap<string, DataCommand> = new Map([
  ["object", readCommand("debug", 3, debugObject, { keys: SUBCOMMAND_KEY })],
  ["digest", readCommand("debug", 2, digest)],
  [
    "digest-value",
    readCommand("debug", -2, digestValue, { keys: { first: 2, last: -1, step: 1 } }),
  ],
]);

/** Returns the data command for the subcommands of DEBUG that read data; undefined for others. */
function debugOnData(argv: readonly Bytes[]): DataCommand | undefined {
  const command = DATA_SUBCOMMANDS.get(optionName(argv[1]));
  if (command === undefined) return undefined;
  return command.arity > 0 && argv.length !== command.arity ? undefined : command;
}
