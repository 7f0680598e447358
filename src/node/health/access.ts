import { utf8Decode } from "../../base/bytes.ts";
import type { AccessControl } from "../../server/features/access_control/access_control.ts";
import type { ServeConfig } from "../../server/config.ts";
import { isLoopback } from "../../runtime/addresses.ts";
import type { NodeFacts } from "./report.ts";

/** The limit on the number of users that a report names. */
const USERS_SHOWN = 5;

export type AccessFacts = Pick<NodeFacts, "localOnlyUsers">;

/** Returns the users that work only from loopback, because they have no password. */
export function accessFacts(
  { host, otherHosts = [] }: ServeConfig,
  access: AccessControl | undefined,
): AccessFacts {
  const isLocal = isLoopback(host) && otherHosts.every((other) => isLoopback(other.host));
  const users = isLocal ? [] : access?.localOnlyUsers ?? [];
  return users.length > 0 ? { localOnlyUsers: users.slice(0, USERS_SHOWN).map(utf8Decode) } : {};
}
