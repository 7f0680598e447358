/** Commands on time series, arrays and sketches. Their arguments contain no spaces. */

import type { Bytes } from "../../base/bytes.ts";
import type { Prng } from "../../base/prng.ts";

export const SERIES_READS: readonly string[] = [
  "TS.GET|LATEST",
  "TS.RANGE|-|+",
  "TS.REVRANGE|-|+|LATEST|AGGREGATION|avg,twa|50",
  "TS.INFO",
];
export const ARRAY_READS: readonly string[] = [
  "ARSCAN|0|99",
  "ARLASTITEMS|4",
  "AROP|0|20|SUM",
  "ARNEXT",
];
export const SKETCH_READS: readonly string[] = [
  "CF.COUNT|1",
  "CMS.QUERY|1|2",
  "TOPK.LIST",
  "TDIGEST.QUANTILE|0.5",
];

/** One of the lines. Each "#" in it becomes a random number below `limit`. */
function oneOf(random: Prng, limit: number, lines: readonly string[]): Bytes[] {
  const line = random.pick(lines);
  return line.replaceAll("#", () => String(random.below(limit))).split(" ");
}

export function seriesCommand(random: Prng, key: Bytes, other: Bytes): Bytes[] {
  return oneOf(random, 300, [
    `TS.ADD ${key} # #.5 LABELS kind k${random.below(2)}`,
    `TS.ADD ${key} # nan ON_DUPLICATE LAST`,
    `TS.MADD ${key} # # ${other} # 0.1# ${key} # -#`,
    `TS.INCRBY ${key} #`,
    `TS.DEL ${key} # ${Number.MAX_SAFE_INTEGER}`,
    `TS.ALTER ${key} RETENTION #0 DUPLICATE_POLICY SUM LABELS kind k${random.below(2)}`,
    `TS.CREATERULE ${key} ${other} AGGREGATION ${random.pick(["avg", "twa", "std.s"])} 40`,
    `TS.DELETERULE ${key} ${other}`,
  ]);
}

export function arrayCommand(random: Prng, key: Bytes): Bytes[] {
  return oneOf(random, 20, [
    `ARSET ${key} # # v#`,
    `ARMSET ${key} # # 1844674407370955# v`,
    `ARINSERT ${key} # #.5`,
    `ARRING ${key} 1# # #`,
    `ARSEEK ${key} #`,
    `ARDEL ${key} # #`,
    `ARDELRANGE ${key} # #`,
  ]);
}

/** The first command that creates the key decides which sketch it is. */
export function sketchCommand(random: Prng, key: Bytes, other: Bytes): Bytes[] {
  const lines = [
    [`CF.RESERVE ${key} 4`, `CF.INSERT ${key} NOCREATE ITEMS # # #`, `CF.DEL ${key} #`],
    [`CMS.INITBYDIM ${key} 8 2`, `CMS.INCRBY ${key} # #`, `CMS.MERGE ${key} 2 ${key} ${other}`],
    [`TOPK.RESERVE ${key} 3 2 2 0.9`, `TOPK.ADD ${key} # # #`, `TOPK.INCRBY ${key} # #`],
    [
      `TDIGEST.CREATE ${key} COMPRESSION 2`,
      `TDIGEST.ADD ${key} # #.5 # #`,
      `TDIGEST.MERGE ${key} 1 ${other}`,
    ],
  ];
  return oneOf(random, 12, lines.flat());
}
