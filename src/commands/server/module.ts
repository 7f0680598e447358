import { MapReply } from "../../resp/reply.ts";
import { localContainer } from "../define_local.ts";
import { helpReply } from "../help.ts";
import { MODULES } from "../module_types.ts";

const HELP_LINES = [
  "LIST",
  "    Return a list of loaded modules.",
];

const LIST = MODULES.map(({ name, version }) =>
  new MapReply([["name", name], ["ver", version], ["path", ""], ["args", []]])
);

/** The command MODULE. Nothing can be loaded. */
export const moduleCommand = localContainer("module", [
  ["list", 2, () => LIST],
  ["help", 2, () => helpReply("MODULE", HELP_LINES)],
]);
