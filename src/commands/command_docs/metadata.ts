import { assert } from "../../base/assert.ts";
import type { Command } from "../command.ts";
import { describe, type Descriptions } from "./describe.ts";
import { MODULE_DESCRIPTIONS } from "../module_types.ts";
import type { CommandMetadata, Metadata, ReplyData, Statuses } from "./types.ts";
import { MapReply, type Reply, SetReply, Status } from "../../resp/reply.ts";
import { addedCommands } from "./redis_added.ts";
import { changedCommands } from "./redis_changed.ts";
import { ownCommands } from "./own.ts";

let loading: Promise<Metadata> | undefined;

const DESCRIPTIONS: Descriptions = {
  ...addedCommands,
  ...MODULE_DESCRIPTIONS,
  ...ownCommands,
};

/** Returns the metadata of the commands of `table`. The first call loads it from its file. */
export function loadMetadata(table: ReadonlyMap<string, Command>): Promise<Metadata> {
  loading ??= import("./redis_7_0.json", { with: { type: "json" } }).then((module) => {
    const redis70 = module.default as unknown as Metadata;
    const all: Record<string, CommandMetadata> = { ...redis70, ...changedCommands(redis70) };
    for (const command of table.values()) {
      const subcommands = command.path === "container" ? command.subcommands.values() : [];
      for (const each of [command, ...subcommands]) {
        const description = DESCRIPTIONS[each.name];
        if (description !== undefined) all[each.name] = describe(each, description);
        assert(all[each.name] !== undefined, `the command ${each.name} has a description`);
      }
    }
    return all;
  });
  return loading;
}

/** Returns the statuses of a set, in order. */
export function statusesOf(set: Statuses): readonly string[] {
  return set["~+"] ?? [];
}

/** Converts data to a reply. */
export function toReply(data: ReplyData | object): Reply {
  if (typeof data === "string" || typeof data === "number") return data;
  if (Array.isArray(data)) return data.map(toReply);
  if ("~" in data) return new SetReply((data["~"] as readonly ReplyData[]).map(toReply));
  if ("~+" in data) {
    return new SetReply((data["~+"] as readonly string[]).map((text) => new Status(text)));
  }
  return new MapReply(Object.entries(data).map(([key, value]) => [key, toReply(value)]));
}
