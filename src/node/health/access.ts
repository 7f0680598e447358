import { utf8Decode } from "../../base/bytes.ts";
import type { AccessControl } from "../../server/access_control/access_control.ts";
import type { ServeConfig } from "../../server/config.ts";
import { isLoopback } from "../../runtime/addresses.ts";
import type { NodeFacts } from "./report.ts";

const USERS_SHOWN = 5;

export type AccessFacts = Pick<NodeFacts, "localOnlyUsers" | "unenforced">;

/** Where access to a node differs from what its users and settings say. */
export function accessFacts(
  { host, otherHosts = [], unenforced = [] }: ServeConfig,
  access: AccessControl | undefined,
): AccessFacts {
  const isLocal = isLoopback(host) && otherHosts.every((other) => isLoopback(other.host));
  const users = isLocal ? [] : access?.localOnlyUsers ?? [];
  return {
    ...users.length > 0 && { localOnlyUsers: users.slice(0, USERS_SHOWN).map(utf8Decode) },
    ...unenforced.length > 0 && { unenforced: [...unenforced] },
  };
}
