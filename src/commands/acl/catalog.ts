import type { Bytes } from "../../base/bytes.ts";
import { SINCE } from "../../state_versions.ts";
import type { Selector } from "../../storage/metadata/users.ts";
import type { CommandKind } from "./user.ts";
import type { Command } from "../command.ts";
import { loadMetadata, statusesOf } from "../command_docs/metadata.ts";
import { type CommandMetadata } from "../command_docs/types.ts";
import { isUnknownAt } from "../since.ts";

/** A command, container or subcommand of the catalog. */
export interface CatalogCommand {
  /** In lower case, as "config|get". */
  readonly name: Bytes;
  /** Its position in the catalog. */
  readonly number: number;
  readonly metadata: CommandMetadata;
  /** Without the leading @. */
  readonly categories: ReadonlySet<string>;
  /** The subcommands of a container. A rule for the container applies to them too. */
  readonly subcommands: readonly Bytes[];
}

/** All commands by full name, with the metadata that ACL rules need. */
export type Catalog = ReadonlyMap<Bytes, CatalogCommand>;

let catalog: Catalog | undefined;

/** The catalog; undefined before it is loaded. */
export function loadedCatalog(): Catalog | undefined {
  return catalog;
}

/** Loads the catalog on the first call. */
export async function loadCatalog(table: ReadonlyMap<string, Command>): Promise<Catalog> {
  const metadata = await loadMetadata(table);
  if (catalog !== undefined) return catalog;
  const byName = new Map<Bytes, CatalogCommand>();
  for (const command of table.values()) {
    const subcommands = command.path === "container" ? [...command.subcommands.values()] : [];
    for (const each of [command, ...subcommands]) {
      const commandMetadata = metadata[each.name];
      const aclCategories = statusesOf(commandMetadata.info[5]);
      const categories = new Set(aclCategories.map((category) => category.slice("@".length)));
      const names = each === command ? subcommands.map(({ name }) => name) : [];
      byName.set(each.name, {
        name: each.name,
        number: byName.get(each.name)?.number ?? byName.size,
        metadata: commandMetadata,
        categories,
        subcommands: names,
      });
    }
  }
  return catalog = byName;
}

/** Subcommands that are newer than their container. */
const SUBCOMMANDS_SINCE: ReadonlyMap<Bytes, number> = new Map([
  ["raft.cluster|verify", SINCE.rowChecksums],
  ["client|durability", SINCE.memoryDurability],
  ["client|maint_notifications", SINCE.failoverNotices],
  ["raft.cluster|clear", SINCE.lostWrites],
  ["raft.cluster|resume", SINCE.secondClusters],
  ["cluster|migrateslots", SINCE.shards],
  ["cluster|getslotmigrations", SINCE.shards],
  ["cluster|cancelslotmigrations", SINCE.shards],
  ["raft.shard|fix", SINCE.laterClaims],
  ["raft.shard|dependents", SINCE.wholeTenants],
  ["raft.shard|keepwhole", SINCE.wholeTenants],
  ["raft.shard|move", SINCE.wholeTenants],
  ["raft.shard|moves", SINCE.wholeTenants],
  ["raft.shard|spread", SINCE.wholeTenants],
  ["cluster|slot-stats", SINCE.slotStats],
  ["sentinel|get-primary-addr-by-name", SINCE.valkeyDiscovery],
  ["sentinel|primaries", SINCE.valkeyDiscovery],
  ["sentinel|primary", SINCE.valkeyDiscovery],
]);

/**
 * Whether a subcommand is unknown to scripts at this version. Subcommands up to version 7
 * (`SINCE.shards`) are known to scripts at every version.
 */
export function isLaterSubcommand(name: Bytes, version: number): boolean {
  return (SUBCOMMANDS_SINCE.get(name) ?? 0) > Math.max(version, SINCE.shards);
}

/** The kind of the command with this full name in lower case, in a release of this `version`. */
export function kindOf(
  table: ReadonlyMap<string, Command>,
  name: Bytes,
  version: number,
): CommandKind {
  const [first, second, ...rest] = name.split("|", 3);
  const command = table.get(first);
  if (command === undefined || isUnknownAt(version, command)) return undefined;
  if (rest.length > 0) return undefined;
  const isContainer = command.path === "container";
  if (second === undefined) return isContainer ? "container" : "command";
  const isKnown = version >= (SUBCOMMANDS_SINCE.get(name) ?? 0);
  return isContainer && isKnown && command.subcommands.has(second) ? "subcommand" : undefined;
}

/** The commands that ACL rules allow, and the allowed first arguments of the other commands. */
class CommandSet {
  /** One bit per command, to save memory: thousands of selectors may each have their own set. */
  readonly #bits: Uint8Array;
  #firstArguments: Map<Bytes, Bytes[]> | undefined;
  readonly #catalog: Catalog;

  constructor(catalog: Catalog, rules: readonly Bytes[]) {
    this.#catalog = catalog;
    this.#bits = new Uint8Array(Math.ceil(catalog.size / 8));
    for (const rule of rules) this.#apply(rule);
  }

  has(name: Bytes): boolean {
    const number = this.#catalog.get(name)?.number;
    return number !== undefined && (this.#bits[number >> 3] & (1 << (number & 7))) !== 0;
  }

  hasFirstArgument(name: Bytes, argument: Bytes): boolean {
    return this.#firstArguments?.get(name)?.includes(argument.toLowerCase()) === true;
  }

  #apply(rule: Bytes): void {
    const allows = rule[0] === "+";
    const name = rule.slice(1);
    if (name === "@all") return this.#setAll(allows);
    if (name[0] === "@") {
      const category = name.slice(1);
      for (const command of this.#catalog.values()) {
        if (command.categories.has(category)) this.#setCommand(command, allows);
      }
      return;
    }
    const command = this.#catalog.get(name);
    if (command !== undefined) return this.#setCommand(command, allows);
    // Any other rule allows a command with one first argument, as in `+select|0`.
    const bar = name.lastIndexOf("|");
    if (bar < 0) return;
    const commandName = name.slice(0, bar);
    const argument = name.slice(bar + 1);
    this.#firstArguments ??= new Map();
    const allowed = this.#firstArguments.get(commandName) ?? [];
    if (!allowed.includes(argument)) this.#firstArguments.set(commandName, [...allowed, argument]);
  }

  #setAll(allows: boolean): void {
    this.#bits.fill(allows ? 0xff : 0);
    this.#firstArguments = undefined;
  }

  #setCommand({ name, subcommands }: CatalogCommand, allows: boolean): void {
    for (const each of [name, ...subcommands]) {
      const { number } = this.#catalog.get(each)!;
      if (allows) this.#bits[number >> 3] |= 1 << (number & 7);
      else this.#bits[number >> 3] &= ~(1 << (number & 7));
      this.#firstArguments?.delete(each);
    }
  }
}

/** Caches the command set of each selector. */
const BY_SELECTOR = new WeakMap<Selector, CommandSet>();
/**
 * Caches command sets by the text of their rules, so that selectors with the same rules share one.
 */
const BY_RULES = new Map<Bytes, CommandSet>();
/** The number of entries at which BY_RULES is cleared. */
const BY_RULES_MAX = 1000;
/** The longest text of rules that BY_RULES stores. */
const SHARED_RULES_BYTES_MAX = 1024;

/** The commands that a selector allows. */
export function commandsOf(catalog: Catalog, selector: Selector): CommandSet {
  const cached = BY_SELECTOR.get(selector);
  if (cached !== undefined) return cached;
  const rules = selector.commands.join(" ");
  const set = BY_RULES.get(rules) ?? new CommandSet(catalog, selector.commands);
  if (BY_RULES.size >= BY_RULES_MAX) BY_RULES.clear();
  if (rules.length <= SHARED_RULES_BYTES_MAX) BY_RULES.set(rules, set);
  BY_SELECTOR.set(selector, set);
  return set;
}
