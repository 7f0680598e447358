import type { Configuration } from "../../listeners/console/configure.ts";
import { userVersion } from "../../server/clients/versions.ts";
import { NOT_STARTED } from "../../server/errors.ts";
import type { Settings } from "../../server/settings.ts";
import type { UsersTable } from "../../storage/metadata/users.ts";
import type { NodeCore } from "../core.ts";

/** The users and settings of a node, for the console. */
export function configurationOf(
  core: NodeCore,
  users: UsersTable,
  settings: Settings,
): Configuration {
  return {
    versionOf: (kind, name) =>
      kind === "user" ? userVersion(users.find(name)) : settings.versionOf(name),
    setIfUnchanged: (name, value, version) =>
      core.group === undefined
        ? Promise.resolve(NOT_STARTED)
        : settings.setIfUnchanged(core.group, name, value, version),
  };
}
