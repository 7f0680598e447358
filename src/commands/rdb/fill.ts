import type { Collections, CollectionType } from "../../storage/collections/types.ts";
import { NO_EXPIRY } from "../../storage/redis_operations.ts";
import { expiryAt, type WallOffsets } from "../../storage/wall_offsets.ts";
import { shiftGroups } from "./stream_write.ts";
import type { DumpedValue } from "./value.ts";

/** Returns the empty collection of this type that is to be filled. */
export type Edit = <T extends CollectionType>(type: T) => Collections[T];

/**
 * Gives an empty collection the elements of a value. `wall` turns Unix times into log time.
 */
export function fillCollection(
  edit: Edit,
  value: Exclude<DumpedValue, { type: "string" }>,
  wall: WallOffsets,
): void {
  switch (value.type) {
    case "list":
      edit("list").append(value.items);
      break;
    case "set": {
      const set = edit("set");
      for (const item of value.items) set.add(item);
      break;
    }
    case "zset": {
      const zset = edit("zset");
      for (const { name, score } of value.members) zset.set(name, score);
      break;
    }
    case "hash": {
      const hash = edit("hash");
      for (const { name, value: text, expireAtMs } of value.fields) {
        hash.set(name, text, expireAtMs === NO_EXPIRY ? NO_EXPIRY : expiryAt(wall, expireAtMs));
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
