import type { ModuleTypeName } from "../storage/types.ts";
import { arrayType } from "./arrays/type.ts";
import { bloomType } from "./bloom/type.ts";
import type { Descriptions } from "./command_docs/describe.ts";
import { countMinType } from "./count_min/type.ts";
import { cuckooType } from "./cuckoo/type.ts";
import { jsonType } from "./json/type.ts";
import type { ModuleType } from "./module_type.ts";
import { searchDescriptions } from "./search/commands.ts";
import { tDigestType } from "./t_digest/type.ts";
import { timeSeriesType } from "./time_series/type.ts";
import { topKType } from "./top_k/type.ts";
import { vectorSetType } from "./vector_sets/type.ts";

/** The types that Redis has in modules, and arrays. RAFT.BACKUP RDB counts them in this order. */
export const MODULE_TYPES: readonly ModuleType[] = [
  jsonType,
  bloomType,
  vectorSetType,
  timeSeriesType,
  arrayType,
  cuckooType,
  countMinType,
  topKType,
  tDigestType,
];

/** The descriptions of the commands that Redis has in modules. */
export const MODULE_DESCRIPTIONS: Descriptions = {
  ...Object.fromEntries(MODULE_TYPES.flatMap((type) => Object.entries(type.descriptions))),
  ...searchDescriptions,
};

/** The entries of MODULE LIST. */
export const MODULES: readonly NonNullable<ModuleType["module"]>[] = [
  ...MODULE_TYPES.flatMap((type) => type.module ?? []),
  { name: "search", version: 21000 },
];

/** The descriptor for a name from TYPE or an RDB file; undefined if no module type has it. */
export function moduleType(name: ModuleTypeName): ModuleType;
export function moduleType(name: string): ModuleType | undefined;
export function moduleType(name: string): ModuleType | undefined {
  return MODULE_TYPES.find((type) => type.name === name);
}

/** Whether a name from TYPE or an RDB file is that of a built-in module type. */
export function isModuleType(name: string): name is ModuleTypeName {
  return moduleType(name) !== undefined;
}
