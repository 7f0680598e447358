import type { Bytes } from "../../base/bytes.ts";
import {
  BooleanReply,
  ByProtocolReply,
  ErrorReply,
  MapReply,
  type Reply,
  Status,
  wrongArity,
} from "../../resp/reply.ts";
import type { DataCommand } from "../command.ts";
import type { DataContext } from "../data_context.ts";
import { optionName } from "../parse.ts";
import { reads } from "../type_commands.ts";
import { existingFilter, NOT_FOUND } from "./filters.ts";
import { BloomItems } from "./items.ts";
import { isScaling, memoryBytesOf, totalOf } from "./sizing.ts";

/** BF.MEXISTS key item [item ...]. As in RedisBloom, a key of another type has no items. */
function mexists(context: DataContext, argv: readonly Bytes[]): Reply[] {
  const stored = existingFilter(context, argv[1]);
  const filter = stored instanceof ErrorReply ? undefined : new BloomItems(stored);
  return argv.slice(2).map((item) => new BooleanReply(filter?.has(item) ?? false));
}

/** BF.CARD key */
function card(context: DataContext, argv: readonly Bytes[]): Reply {
  const stored = existingFilter(context, argv[1]);
  if (stored === NOT_FOUND) return 0;
  return stored instanceof ErrorReply ? stored : totalOf(stored.header(), "items");
}

/** BF.INFO key [CAPACITY | SIZE | FILTERS | ITEMS | EXPANSION] */
function info(context: DataContext, argv: readonly Bytes[]): Reply {
  if (argv.length > 3) return wrongArity("bf.info");
  const stored = existingFilter(context, argv[1]);
  if (stored instanceof ErrorReply) return stored;
  const header = stored.header();
  const fields = new Map<Bytes, readonly [Status, number | null]>([
    ["capacity", [new Status("Capacity"), totalOf(header, "capacity")]],
    ["size", [new Status("Size"), memoryBytesOf(header)]],
    ["filters", [new Status("Number of filters"), header.filters.length]],
    ["items", [new Status("Number of items inserted"), totalOf(header, "items")]],
    ["expansion", [new Status("Expansion rate"), isScaling(header) ? header.expansion : null]],
  ]);
  if (argv.length === 2) return new MapReply([...fields.values()]);
  const field = fields.get(optionName(argv[2]));
  if (field === undefined) return new ErrorReply("Invalid information value");
  const [, value] = field;
  return new ByProtocolReply([value], new MapReply([field]));
}

/** BF.DEBUG key */
function debug(context: DataContext, argv: readonly Bytes[]): Reply {
  const stored = existingFilter(context, argv[1]);
  if (stored instanceof ErrorReply) return stored;
  const header = stored.header();
  const lines = header.filters.map(({ bytes, hashes, capacity, items, errorRate }) =>
    `bytes:${bytes} bits:${bytes * 8} hashes:${hashes} hashwidth:64 capacity:${capacity} ` +
    `size:${items} ratio:${formatRate(errorRate)}`
  );
  return [`size:${totalOf(header, "items")}`, ...lines];
}

/** Formats a number between 0 and 1 as C's %g does: six digits, with ties to even. */
function formatRate(rate: number): Bytes {
  const tie = /^(\d\.\d{4}[02468])50+(e.*)$/.exec(rate.toExponential(30));
  const rounded = tie === null ? rate.toExponential(5) : tie[1] + tie[2];
  const [digits, exponent] = rounded.split("e").map(Number);
  if (exponent >= -4) return String(Number(rounded));
  return `${digits}e-${String(-exponent).padStart(2, "0")}`;
}

/** The commands that look up items and describe filters. */
export const bloomQueryCommands: readonly DataCommand[] = [
  reads("bf.exists", 3, (context, argv) => mexists(context, argv)[0]),
  reads("bf.mexists", -3, mexists),
  reads("bf.card", 2, card),
  reads("bf.info", -2, info),
  reads("bf.debug", 2, debug),
];
