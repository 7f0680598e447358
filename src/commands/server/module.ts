import { MapReply } from "../../resp/reply.ts";
import { localContainer } from "../define_local.ts";
import { helpReply } from "../help.ts";
import { MODULES } from "../module_types.ts";

const HELP_LINES = [
  "LIST",
  "    Return a list of loaded modules.",
];

/** The reply of MODULE LIST, which is also part of that of HELLO. */
export const MODULE_LIST: readonly MapReply[] = MODULES.map(({ name, version }) =>
  new MapReply([["name", name], ["ver", version], ["path", ""], ["args", []]])
);

/** The command MODULE. Nothing can be loaded. */
export const moduleCommand = localContainer("module", [
  ["list", 2, () => MODULE_LIST],
  ["help", 2, () => helpReply("MODULE", HELP_LINES)],
]);
