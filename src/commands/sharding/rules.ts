import { assert } from "../../base/assert.ts";
import type { Bytes } from "../../base/bytes.ts";
import { keySlot } from "../../base/slots.ts";
import { err, ErrorReply } from "../../resp/reply.ts";
import { DEFAULT_TENANT, type TenantId } from "../../storage/databases.ts";
import type { ShardTable } from "../../storage/metadata/shards.ts";
import { loadedCatalog } from "../acl/catalog.ts";
import type { RunnableCommand } from "../command.ts";
import { statusesOf } from "../command_docs/metadata.ts";
import { findKeys, mayHaveKeys } from "../command_keys.ts";
import { optionName } from "../parse.ts";

/**
 * Where a request belongs in a sharded cluster: the slot of its keys, undefined if it has no keys,
 * or the error with which every shard refuses it.
 */
export type Route = number | undefined | ErrorReply;

export const CROSS_SLOT: ErrorReply = new ErrorReply(
  "CROSSSLOT Keys in request don't hash to the same slot",
);
export const TAKING_OVER: ErrorReply = new ErrorReply(
  "TRYAGAIN This shard is taking over slots: the command was not carried out",
);
const NON_LOCAL = err("Script attempted to access a non local key in a cluster node");
const LEGACY_NON_LOCAL = new ErrorReply(`${NON_LOCAL.text} script`);
const SECOND_SLOT = err("Script attempted to access keys that do not hash to the same slot");
const NO_FLUSH = err("Script attempted to flush while slots are taken over");
const NO_SEARCH = err(
  "Search is not available in a spread tenant, as an index would cover only one of several shards",
);
const NO_LABELS = err(
  "Queries by label are not available in a spread tenant, as they would cover only one of several " +
    "shards",
);
const NO_REPLICAS = err(
  "A replica would get only one of several shards: use balsa export to copy all of them",
);
const NO_SOURCE = err(
  "REPLICAOF not allowed in cluster mode: use balsa import, which sends each key to its shard",
);

/** The commands that a spread tenant cannot use, by name or by prefix up to "." or "|". */
const REFUSALS: ReadonlyMap<string, ErrorReply> = new Map([
  ["ft.", NO_SEARCH],
  ["search.", NO_SEARCH],
  [
    "sentinel|",
    err(
      "This tenant is spread over several shards, so it has no single master: use a Redis Cluster client",
    ),
  ],
  ...["mget", "mrange", "mrevrange", "queryindex"].map((name) =>
    [`ts.${name}`, NO_LABELS] as const
  ),
  ["swapdb", err("SWAPDB is not allowed in cluster mode")],
  ["replicaof", NO_SOURCE],
  ["slaveof", NO_SOURCE],
  ["psync", NO_REPLICAS],
  ["sync", NO_REPLICAS],
]);

/** The commands on data that each shard runs for itself, whichever tenant it serves. */
const USER_CHANGES = /^acl\|/;
/** A named tenant's pause must stop its writes. The default tenant's is for the connected shard. */
const PAUSES = /^client\|(un)?pause$/;
/** The local commands that use the data or the messages of their tenant. */
const LOCAL_DATA_COMMANDS =
  /^(ft\.|search\.|(s?publish|[ps]?subscribe|watch|vsim|vlinks|migrate|replicaof|slaveof|p?sync)$)/;

/**
 * The slot belongs to another shard. The client's node adds the address, which is not in the log.
 */
export class Moved extends ErrorReply {
  readonly slot: number;

  constructor(slot: number) {
    super(`MOVED ${slot}`);
    this.slot = slot;
  }
}

type Router = (argv: readonly Bytes[]) => Route;

/** The router of each command by its name. `routeOf` adds the others at their first use. */
const routers = new Map<string, Router>([
  ["spublish", (argv) => keySlot(argv[1])],
  ["clusterscan", (argv) => argv[1].includes("{") ? keySlot(argv[1]) : undefined],
  ["ssubscribe", (argv) => routeOfKeys(argv.slice(1))],
]);

/** The route of one request by the rules of Redis Cluster, with a hash slot as its slot. */
export function routeOf(command: RunnableCommand, argv: readonly Bytes[]): Route {
  let router = routers.get(command.name);
  if (router === undefined) {
    router = makeRouter(command);
    routers.set(command.name, router);
  }
  return router(argv);
}

function makeRouter(command: RunnableCommand): Router {
  const { name, keys } = command;
  const refusal = REFUSALS.get(name) ?? REFUSALS.get(name.replace(/([.|]).*/, "$1"));
  if (refusal !== undefined) return () => refusal;
  if (name === "debug") {
    return (argv) =>
      /^(object|digest-value)$/i.test(argv[1]) ? routeOfKeys(argv.slice(2)) : undefined;
  }
  const catalog = loadedCatalog();
  assert(catalog !== undefined, "the key specifications are loaded before anything runs");
  const metadata = catalog.get(name)?.metadata;
  if (metadata === undefined || !mayHaveKeys(metadata)) {
    return (argv) => routeOfKeys(command.findKeys?.(argv) ?? []);
  }
  const [, flags] = metadata.info;
  const hasFixedKeyPositions = !statusesOf(flags).includes("movablekeys");
  if (hasFixedKeyPositions && keys !== undefined && keys.first === keys.last) {
    return (argv) => keys.first < argv.length ? keySlot(argv[keys.first]) : undefined;
  }
  const router: Router = (argv) =>
    routeOfKeys(findKeys(command, metadata, argv).map(({ key }) => key));
  return name.startsWith("sort") ? (argv) => patternRefusal(argv) ?? router(argv) : router;
}

/** The patterns of SORT must have the hash tag of its key. */
function patternRefusal(argv: readonly Bytes[]): ErrorReply | undefined {
  for (let at = 2; at + 1 < argv.length; at++) {
    const option = optionName(argv[at]);
    if (option === "store") at++;
    if (option !== "by" && option !== "get") continue;
    const pattern = argv[++at];
    const [beforeStar] = pattern.split("*", 1);
    const isTagged = /^[^{]*\{[^}]+\}/.test(beforeStar) && keySlot(beforeStar) === keySlot(argv[1]);
    if (!pattern.includes("*") || isTagged) continue;
    return err(
      `${option.toUpperCase()} option of SORT denied in Cluster mode when keys formed by the ` +
        "pattern may be in different slots.",
    );
  }
  return undefined;
}

function routeOfKeys(keys: readonly Bytes[]): Route {
  return keys.reduce((route: Route, key) => joinRoutes(route, keySlot(key)), undefined);
}

/** The route of two requests that run as one: the first error, their one slot, or CROSS_SLOT. */
export function joinRoutes(a: Route, b: Route): Route {
  if (b === undefined || a === b || a instanceof ErrorReply) return a;
  return a === undefined || b instanceof ErrorReply ? b : CROSS_SLOT;
}

/**
 * The route of a tenant's request. For a spread tenant, this also rejects a flush that would delete
 * the keys of an incoming move, which the source shard may already have released. Such keys are
 * hidden until this shard owns their slots, and their phase is "complete" once all have arrived.
 */
export function routeIn(
  shards: ShardTable,
  tenant: TenantId,
  command: RunnableCommand,
  argv: readonly Bytes[],
): Route {
  const base = shards.baseOf(tenant);
  const route = routeOf(command, argv);
  if (!shards.isSpread(tenant)) {
    if (!needsHome(tenant, command)) return undefined;
    // Any slot of the block would do, but a Cluster client corrects only the slot that MOVED names.
    return typeof route === "number" ? base + route : base;
  }
  const isRefused = shards.hasHidden && /^(flushdb|flushall|sflush)$/.test(command.name) &&
    shards.state.hidden.some(({ phase, slots }) =>
      phase === "complete" && shards.hasSlotsAmong(tenant, slots)
    );
  if (isRefused) return TAKING_OVER;
  return typeof route === "number" ? base + route : route;
}

/**
 * Whether only the home of a whole tenant can run a command. The default tenant's messages reach
 * all shards, because its Cluster clients know all nodes, and may subscribe at any of them.
 */
function needsHome(tenant: TenantId, { name, path }: RunnableCommand): boolean {
  if (path !== "local") return !USER_CHANGES.test(name);
  if (tenant !== DEFAULT_TENANT) return LOCAL_DATA_COMMANDS.test(name) || PAUSES.test(name);
  return LOCAL_DATA_COMMANDS.test(name) && !/^p?subscribe/.test(name);
}

/**
 * The error if this shard must not run a request with this route: the route's own error, or MOVED.
 */
export function routeRefusal(shards: ShardTable, route: Route): ErrorReply | undefined {
  if (typeof route !== "number") return route;
  return shards.owns(route) ? undefined : new Moved(route);
}

/**
 * Checks that the calls of a spread tenant's script stay on this shard, and with `isOneSlot` in one
 * slot. A violation is an error and not MOVED, because the script may already have written.
 */
export class ScriptSlots {
  readonly #tenant: TenantId;
  readonly #isOneSlot: boolean;
  /** The slot of the script's declared keys, or else of the first key that it uses. */
  #slot: number | undefined;

  constructor(tenant: TenantId, isOneSlot: boolean, firstSlot: number | undefined) {
    this.#tenant = tenant;
    this.#isOneSlot = isOneSlot;
    this.#slot = firstSlot;
  }

  refusal(
    shards: ShardTable,
    command: RunnableCommand,
    argv: readonly Bytes[],
  ): ErrorReply | undefined {
    const route = routeIn(shards, this.#tenant, command, argv);
    if (route === TAKING_OVER) return NO_FLUSH;
    if (route === CROSS_SLOT) {
      return err(
        `Command '${command.name}' in script attempted to access keys that don't hash to the same slot`,
      );
    }
    if (typeof route !== "number") return route;
    if (!shards.owns(route)) return NON_LOCAL;
    if (!this.#isOneSlot) return undefined;
    this.#slot ??= route;
    return this.#slot === route ? undefined : SECOND_SLOT;
  }
}

/** `ScriptSlots.refusal` before version 8, when all tenants had the default tenant's slots. */
export function legacyCallRefusal(
  shards: ShardTable,
  command: RunnableCommand,
  argv: readonly Bytes[],
): ErrorReply | undefined {
  const refusal = routeRefusal(shards, routeIn(shards, DEFAULT_TENANT, command, argv));
  if (refusal === TAKING_OVER) return NO_FLUSH;
  return refusal instanceof Moved ? LEGACY_NON_LOCAL : refusal;
}
