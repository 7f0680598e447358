import type { ModuleTypeName } from "../storage/types.ts";
import { bloomType } from "./bloom/type.ts";
import type { Descriptions } from "./command_docs/describe.ts";
import { jsonType } from "./json/type.ts";
import type { ModuleType } from "./module_type.ts";
import { searchDescriptions } from "./search/commands.ts";
import { vectorSetType } from "./vector_sets/type.ts";

/** The built-in types that Redis has in modules. RAFT.BACKUP RDB counts them in this order. */
export const MODULE_TYPES: readonly ModuleType[] = [jsonType, bloomType, vectorSetType];

/** The descriptions of the commands that Redis has in modules. */
export const MODULE_DESCRIPTIONS: Descriptions = {
  ...Object.fromEntries(MODULE_TYPES.flatMap((type) => Object.entries(type.descriptions))),
  ...searchDescriptions,
};

/** The entries of MODULE LIST. */
export const MODULES: readonly ModuleType["module"][] = [
  ...MODULE_TYPES.map((type) => type.module),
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
