import type { Collections, CollectionType } from "../../storage/collections/types.ts";
import type { WorkMeter } from "../../storage/keys/work_meter.ts";
import { NO_EXPIRY } from "../../storage/redis_operations.ts";
import { timeToSql } from "../../storage/sqlite/time.ts";
import { expiryAt, type WallOffsets } from "../../storage/wall_offsets.ts";
import { MANY_ELEMENTS, newElements } from "../new_elements.ts";
import { shiftGroups } from "./stream_write.ts";
import type { DumpedValue } from "./value.ts";

/** Returns the empty collection of this type that is to be filled. */
export type Edit = <T extends CollectionType>(type: T) => Collections[T];

/**
 * Gives an empty collection the elements of a value. `wall` turns Unix times into log time. `work`
 * is told while it lasts.
 */
export function fillCollection(
  edit: Edit,
  value: Exclude<DumpedValue, { type: "string" }>,
  wall: WallOffsets,
  work?: WorkMeter,
): void {
  switch (value.type) {
    case "list":
      edit("list").append(value.items);
      break;
    case "set": {
      const { items } = value;
      if (items.length < MANY_ELEMENTS) edit("set").addAll(items);
      else edit("set").takeNew(newElements(items, work));
      break;
    }
    case "zset": {
      const { members } = value;
      const zset = edit("zset");
      if (members.length < MANY_ELEMENTS) {
        for (const { name, score } of members) zset.set(name, score);
      } else {
        const names = members.map(({ name }) => name);
        zset.takeNew(newElements(names, work, (at) => [members[at].score]));
      }
      break;
    }
    case "hash": {
      const { fields } = value;
      const hash = edit("hash");
      const expiries = fields.map(({ expireAtMs }) =>
        expireAtMs === NO_EXPIRY ? NO_EXPIRY : expiryAt(wall, expireAtMs)
      );
      if (fields.length < MANY_ELEMENTS) {
        for (const [at, { name, value: text }] of fields.entries()) {
          hash.set(name, text, expiries[at]);
        }
      } else {
        const names = fields.map(({ name }) => name);
        const restOf = (at: number) => [fields[at].value, timeToSql(expiries[at])];
        hash.takeNew(newElements(names, work, restOf));
      }
      break;
    }
    case "stream": {
      const { contents } = value;
      const groups = shiftGroups(contents.groups, -wall.offsetMs);
      edit("stream").assign({ ...contents, groups });
      break;
    }
    case "ReJSON-RL":
      edit("ReJSON-RL").assign(value.root);
      break;
  }
}
