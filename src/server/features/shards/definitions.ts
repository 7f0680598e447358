import { crc32 } from "node:zlib";
import type { Bytes } from "../../../base/bytes.ts";
import { TOKEN_KEY_NAME } from "../../../commands/acl/rest_token.ts";
import { DATABASES_IN_EFFECT } from "../../../storage/metadata/settings.ts";
import { userVersion } from "../../clients/versions.ts";
import type { ShardOptions } from "./options.ts";
import type { TenantId } from "../../../storage/databases.ts";
import type { Metadata } from "../../metadata.ts";
import { type Inheritance, type SharedDefinitions, sharesDefinitions } from "./roster_steps.ts";
import { defaultUser, type User } from "../../../commands/acl/user.ts";

/** A new shard gets the newest scripts up to this size, loaded ones first. Clients load the rest. */
const SCRIPT_BYTES_MAX = 4 * 1024 * 1024;

/** Equal on shards that have the same definitions. */
export interface DefinitionDigests {
  /** The default user, whose password may come from a flag. */
  readonly password: number;
  readonly users: number;
  readonly functions: number;
}

type Sources = Pick<ShardOptions, "metadata" | "connections">;

/** Caches the digest of each library row, which is safe because rows are immutable. */
const libraryDigests = new WeakMap<object, number>();

export function definitionDigests(
  { metadata, connections }: Sources,
): DefinitionDigests {
  const { users } = metadata;
  const sum = (digests: readonly number[]) => digests.reduce((a, b) => (a + b) >>> 0, 0);
  const digestOfUser = (name: Bytes) => userDigest(name, connections.access.user(name));
  return {
    password: digestOfUser("default"),
    users: sum([...users.names].filter((name) => name !== "default").map(digestOfUser)),
    functions: sum(
      sharedLibraries(metadata).map((row) => {
        const [, code, tenant] = row;
        if (!libraryDigests.has(row)) libraryDigests.set(row, crc32(code, tenant));
        return libraryDigests.get(row)!;
      }),
    ),
  };
}

/** The rows of the libraries that all shards have. */
function sharedLibraries({ libraries, settings }: Metadata): Metadata["libraries"]["rows"] {
  const { placement } = settings.shards.state.roster;
  return libraries.rows.filter(([, , tenant]) => sharesDefinitions(placement, tenant));
}

function userDigest(name: Bytes, user: User | undefined): number {
  return crc32(`${name} ${userVersion(user)}`);
}

/** This shard's users and functions, prepared for the shard that has the digests `other`. */
export function sharedDefinitions(sources: Sources, other: DefinitionDigests): SharedDefinitions {
  const { metadata, metadata: { users }, connections: { access } } = sources;
  const shared = new Map([...users.names].map((name) => [name, users.find(name)!]));
  const ownDefaultUser = access.user("default")!;
  // If both shards have the same --password, do not store it, so that the flag stays in effect.
  const hasSamePassword = [ownDefaultUser, defaultUser(access.nodePassword)]
    .some((user) => userDigest("default", user) === other.password);
  if (!hasSamePassword) shared.set("default", ownDefaultUser);
  return {
    users: [...shared],
    libraries: sharedLibraries(metadata).map(([, code, tenant]) => [tenant, code]),
  };
}

/** The settings and cached scripts that a new shard takes over. */
export function inheritedDefaults(
  { settings, scripts }: Sources["metadata"],
): Pick<Inheritance, "settings" | "scripts"> {
  // The names of internal settings begin with a zero byte.
  const isShared = (name: Bytes) =>
    name[0] !== "\0" || name === DATABASES_IN_EFFECT || name === TOKEN_KEY_NAME;
  const { placement } = settings.shards.state.roster;
  return {
    settings: [...settings.names].filter(isShared).map((name) => [name, settings.find(name)!]),
    scripts: scriptsToShare(scripts, (tenant) => sharesDefinitions(placement, tenant)),
  };
}

/** The cached scripts of some tenants that another shard gets. */
export function scriptsToShare(
  { scripts }: Metadata["scripts"],
  isShared: (tenant: TenantId) => boolean,
): Inheritance["scripts"] {
  let bytes = 0;
  const newest = scripts.filter(({ tenant }) => isShared(tenant)).reverse()
    .sort((a, b) => Number(b.origin === "loaded") - Number(a.origin === "loaded"))
    .filter(({ sha1, text }) => (bytes += sha1.length + text.length) <= SCRIPT_BYTES_MAX);
  return newest.toReversed().map(({ tenant, sha1, text }) => [tenant, sha1, text]);
}
