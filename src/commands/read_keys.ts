// The keys that write commands read. As in Redis, these count as keyspace hits and misses, and the
// keys that a command only changes do not.

import type { Bytes } from "../base/bytes.ts";
import type { Command, DataCommand } from "./command.ts";
import { optionName } from "./parse.ts";

type ReadKeys = NonNullable<DataCommand["readKeys"]>;

const NONE: readonly Bytes[] = [];
const first: ReadKeys = (argv) => [argv[1]];

function withOption(from: number, option: RegExp): ReadKeys {
  return (argv) => {
    for (let at = from; at < argv.length; at++) if (option.test(argv[at])) return first(argv);
    return NONE;
  };
}

const streams: ReadKeys = (argv) => {
  const at = argv.findIndex((word, i) => i > 3 && optionName(word) === "streams") + 1;
  return at === 0 ? NONE : argv.slice(at, at + (argv.length - at) / 2);
};

const bitfieldChange = withOption(2, /^(set|incrby)$/i);

const ROWS: readonly (readonly [names: string, keys: ReadKeys])[] = [
  ["getex getdel getset copy sort georadius georadiusbymember", first],
  ["xack xackdel xclaim xautoclaim", first],
  ["set", withOption(3, /^(get|ifd?(eq|ne))$/i)],
  ["delex", withOption(2, /^ifd?(eq|ne)$/i)],
  ["bitfield", (argv) => bitfieldChange(argv) === NONE ? first(argv) : NONE],
  ["pfmerge", (argv) => argv.slice(1)],
  ["bitop", (argv) => argv.slice(3)],
  ["sinterstore sunionstore sdiffstore", (argv) => argv.slice(2)],
  ["zinterstore zunionstore zdiffstore", (argv) => argv.slice(3, 3 + Math.max(0, Number(argv[2])))],
  ["zrangestore geosearchstore", (argv) => [argv[2]]],
  ["xreadgroup", streams],
];

const BY_NAME: ReadonlyMap<string, ReadKeys> = new Map(
  ROWS.flatMap(([names, keys]) => names.split(" ").map((name) => [name, keys] as const)),
);

/** Adds `readKeys` to a write command that reads keys. */
export function withReadKeys(command: Command): Command {
  const readKeys = BY_NAME.get(command.name);
  return command.path === "write" && readKeys !== undefined ? { ...command, readKeys } : command;
}
