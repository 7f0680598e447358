import type { Bytes } from "../../base/bytes.ts";
import type { Prng } from "../../base/prng.ts";

/** Reads of a JSON document. */
export const JSON_READS: readonly string[] = [
  "JSON.GET",
  "JSON.GET|$..*",
  "JSON.GET|$..[?(@.b>3||@=='x')]",
  "JSON.TYPE|$.*",
  "JSON.ARRLEN|$..a",
  "JSON.OBJKEYS",
  "JSON.DEBUG|MEMORY",
];

const PATHS = ["$", "$.a", "$.b", "$.a[0]", "$.a[-1]", "$.o.b", "$..b", "$..a", "$.*", "$.o.a[1:]"];
const VALUES = ["1", "2.5", '"x"', "[]", "null", '{"b":1,"a":[3]}', '{"a":null,"o":{"a":[1,2]}}'];
const DOCUMENT = '{"a":[1,"x",{"b":2}],"b":5,"o":{"a":[1,2,3],"b":true}}';

/** A change of a JSON document. The arguments contain no spaces. */
export function jsonCommand(random: Prng, key: Bytes, other: Bytes): Bytes[] {
  const path = random.pick(PATHS);
  const value = random.pick(VALUES);
  const index = String(random.below(5) - 2);
  switch (random.below(13)) {
    case 0:
      return ["JSON.DEL", key, path];
    case 1:
      return ["JSON.MERGE", key, path, value];
    case 2:
      return ["JSON.MSET", key, path, value, other, "$", value];
    case 3:
      return ["JSON.NUMINCRBY", key, path, index];
    case 4:
      return ["JSON.STRAPPEND", key, path, '"y"'];
    case 5:
      return ["JSON.TOGGLE", key, path];
    case 6:
      return ["JSON.ARRAPPEND", key, path, value, "7"];
    case 7:
      return ["JSON.ARRINSERT", key, path, index, value];
    case 8:
      return ["JSON.ARRPOP", key, path, index];
    case 9:
      return ["JSON.ARRTRIM", key, path, "0", index];
    case 10:
      return random.next() < 0.3 ? ["JSON.CLEAR", key, path] : ["JSON.SET", key, path, value, "NX"];
    case 11:
      return ["JSON.SET", key, "$", DOCUMENT];
    default:
      return ["JSON.SET", key, path, value];
  }
}
