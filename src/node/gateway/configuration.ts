import type { Configuration } from "../../listeners/console/configure.ts";
import { userVersion } from "../../server/clients/versions.ts";
import { NOT_STARTED } from "../../server/errors.ts";
import type { Settings } from "../../server/settings.ts";
import type { UsersTable } from "../../storage/metadata/users.ts";
import type { NodeCore } from "../core.ts";
import type { ShardRouter } from "./shards/router.ts";

/** The users and settings of a node, for the console. */
export function configurationOf(
  core: NodeCore,
  { users, settings, router }: {
    readonly users: UsersTable;
    readonly settings: Settings;
    readonly router: ShardRouter;
  },
): Configuration {
  return {
    versionOf: (kind, name) =>
      kind === "user" ? userVersion(users.find(name)) : settings.versionOf(name),
    setIfUnchanged: (name, value, version) =>
      core.group === undefined
        ? Promise.resolve(NOT_STARTED)
        : router.change(["CONFIG", "SET", name, value], () =>
          settings.setIfUnchanged(core.group!, name, value, version)),
  };
}
