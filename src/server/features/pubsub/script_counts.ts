import { pushAll } from "../../../base/arrays.ts";
import type { Bytes } from "../../../base/bytes.ts";
import type { DataCommand } from "../../../commands/command.ts";
import type {
  CountedSpace,
  LoggedCounts,
  LoggedReceivers,
} from "../../../commands/pubsub/logged_counts.ts";
import { idleTimesOf } from "../../../commands/scripting/idle_time.ts";
import type { ScriptSurroundings } from "../../../commands/scripting/surroundings.ts";
import type { TenantId } from "../../../storage/databases.ts";
import type { RedisOperations } from "../../../storage/redis_operations.ts";
import { withCounts, withoutWrappers } from "../../entries/run_as.ts";
import type { Channels } from "./channels.ts";
import {
  channelNames,
  isPublishName,
  type UsedResults,
  usedResultsIn,
} from "../../../commands/scripting/used_results.ts";
import type { Session } from "../../clients/session.ts";

/** The most bytes of channel names that are logged with a script, from each source of names. */
const NAMES_BYTES_MAX = 8 * 1024;
/** The overhead of a name besides its bytes. */
const NAME_BYTES = 8;
/** The limit for the cache `#calls`. At the limit, the cache is emptied. */
const SCRIPTS_MAX = 4096;

/** The analysis of a script that is sent as text is cached up to this size of the text. */
const CACHED_TEXT_BYTES_MAX = 4096;

/** Which of the commands whose answers differ between nodes a script may call. */
interface Calls {
  readonly pubsub: boolean;
  readonly idleTime: boolean;
  readonly frequency: boolean;
  /** Whether the text has the word PUBLISH. */
  readonly publish: boolean;
  /** Set when it is first needed. */
  usedResults?: UsedResults;
}

function callsIn(text: Bytes): Calls {
  return {
    pubsub: /["']pubsub["']/i.test(text),
    idleTime: /["']idletime["']/i.test(text),
    frequency: /["']freq["']/i.test(text) && /["']object["']/i.test(text),
    publish: /publish/i.test(text),
  };
}

/** The name of a script command in lower case, without the suffix of its read-only form. */
function kindOf(name: Bytes): string {
  const lower = name.toLowerCase();
  return lower.endsWith("_ro") ? lower.slice(0, -"_ro".length) : lower;
}

/** The counts of a script that does not need the lists. */
const NO_LISTS = { isComplete: false, channel: [], shard: [] } as const;

/**
 * Adds subscriber counts to the Raft log entry of each script that may call PUBSUB or use the
 * result of PUBLISH, so that the script gets the same result on all nodes. If there are few
 * channels, all counts are logged. Otherwise only the counts of channels that the request names, or
 * that scripts have recently queried, are logged. A script that may call OBJECT IDLETIME also gets
 * the idle times of its declared keys.
 */
export class ScriptCounts {
  readonly #channels: Channels;
  readonly #scripting: ScriptSurroundings;
  readonly #ops: RedisOperations;
  /** By the SHA-1 of a script, the id of its library, or a short text after a space. */
  readonly #callsByScript = new Map<Bytes, Calls>();
  /** The channels that scripts have queried, most recent last. */
  readonly #queriedChannels = new Map<TenantId, { readonly names: Set<Bytes>; bytes: number }>();

  constructor(channels: Channels, scripting: ScriptSurroundings, ops: RedisOperations) {
    this.#ops = ops;
    this.#channels = channels;
    this.#scripting = scripting;
  }

  /** Returns a script command with the counts added; undefined if the script needs no counts. */
  withCountsAdded(
    { tenantId: tenant, db, keyUseElsewhere }: Session,
    command: DataCommand,
    request: readonly Bytes[],
  ): readonly [DataCommand, readonly Bytes[]] | undefined {
    const unwrapped = withoutWrappers(request);
    // `[IDEMPOTENT key ttl-ms] EVAL script numkeys key… arg…`, and likewise EVALSHA and FCALL.
    const argv = command.name === "idempotent" ? unwrapped.slice(3) : unwrapped;
    if (argv.length < 3) return undefined;
    const keysEnd = 3 + Number(argv[2]);
    const calls = this.#callsOf(tenant, argv);
    // A script may take the name of the command to call from ARGV[1], so check that too.
    const isPubSubInArgv = argv[keysEnd]?.length === 6 && argv[keysEnd].toLowerCase() === "pubsub";
    const used = calls && this.#usedResultsIfPublishing(tenant, argv, calls);
    // An unknown script may be loaded by an earlier command of the pipeline.
    const { pubsub = true, idleTime = true } = calls ?? {};
    if (!pubsub && !idleTime && !isPubSubInArgv && used === undefined) return undefined;
    const [KEYS, ARGV] = [argv.slice(3, keysEnd), argv.slice(keysEnd)];
    const idleTimes = idleTime ? idleTimesOf(this.#ops, db, KEYS, keyUseElsewhere) : undefined;
    const hasUnknownChannel = calls === undefined || used?.hasUnknownChannel;
    const lists = pubsub || isPubSubInArgv || hasUnknownChannel
      ? this.#count(tenant, argv.slice(3))
      : { ...NO_LISTS, patterns: this.#channels.of(tenant).nameCount("pattern") };
    let receivers: LoggedReceivers | undefined;
    if (used !== undefined || calls === undefined) {
      const names = used === undefined ? [] : channelNames(used, { KEYS, ARGV });
      pushAll(names, this.#likelyNames(tenant, hasUnknownChannel ? argv.slice(3) : []));
      receivers = this.#countReceivers(tenant, names, lists);
    }
    const counts: LoggedCounts = { ...lists, idleTimes, receivers };
    return withCounts(JSON.stringify(counts), command, request);
  }

  /** Whether a known script may call OBJECT IDLETIME or OBJECT FREQ. `argv` has no wrappers. */
  asksForKeyUse(tenant: TenantId, argv: readonly Bytes[]): boolean {
    const calls = this.#callsOf(tenant, argv);
    return calls !== undefined && (calls.idleTime || calls.frequency);
  }

  /** Notes that a script has queried a channel, so that later scripts get that channel's count. */
  recordQuery(tenant: TenantId, name: Bytes): void {
    const queried = this.#queriedChannels.get(tenant) ?? { names: new Set(), bytes: 0 };
    this.#queriedChannels.set(tenant, queried);
    if (!queried.names.delete(name)) queried.bytes += NAME_BYTES + name.length;
    queried.names.add(name);
    for (const oldest of queried.names) {
      if (queried.bytes <= NAMES_BYTES_MAX) break;
      queried.names.delete(oldest);
      queried.bytes -= NAME_BYTES + oldest.length;
    }
  }

  /** Undefined if this node does not know the script. */
  #callsOf(tenant: TenantId, argv: readonly Bytes[]): Calls | undefined {
    const name = kindOf(argv[0]);
    const script = argv[1];
    if (name === "eval") {
      const calls = callsIn(script);
      if (!calls.publish || script.length > CACHED_TEXT_BYTES_MAX) return calls;
      return this.#callsByScript.get(` ${script}`) ?? this.#cache(` ${script}`, calls);
    }
    const library = name === "fcall"
      ? this.#scripting.librariesOf(tenant).find(script)?.[0]
      : undefined;
    const id = library?.source.id ?? script;
    const known = id.startsWith(" ") ? undefined : this.#callsByScript.get(id);
    if (known !== undefined) return known;
    const text = this.#textOf(tenant, argv);
    return text === undefined ? undefined : this.#cache(id, callsIn(text));
  }

  #cache(id: Bytes, calls: Calls): Calls {
    if (this.#callsByScript.size === SCRIPTS_MAX) this.#callsByScript.clear();
    this.#callsByScript.set(id, calls);
    return calls;
  }

  #textOf(tenant: TenantId, [command, script]: readonly Bytes[]): Bytes | undefined {
    const name = kindOf(command);
    if (name === "eval") return script;
    if (name === "fcall") return this.#scripting.librariesOf(tenant).find(script)?.[0].code;
    return this.#scripting.table.find(tenant, script.toLowerCase());
  }

  /**
   * The analysis of a script that is expected to use the result of PUBLISH; otherwise undefined. A
   * wrong guess costs an error, and never a wrong result.
   */
  #usedResultsIfPublishing(
    tenant: TenantId,
    argv: readonly Bytes[],
    calls: Calls,
  ): UsedResults | undefined {
    // A script may take the name of the command from any argument, as those of Redisson do.
    if (!calls.publish && !argv.some(isPublishName)) return undefined;
    const text = calls.usedResults === undefined ? this.#textOf(tenant, argv) : undefined;
    if (text !== undefined) calls.usedResults = usedResultsIn(text);
    const used = calls.usedResults;
    return used?.hasUnknownCommand || used?.commands.some(isPublishName) ? used : undefined;
  }

  /** The channels that a request names, and those that scripts have recently queried. */
  #likelyNames(tenant: TenantId, args: readonly Bytes[]): Bytes[] {
    return [...firstNames(args).names, ...this.#queriedChannels.get(tenant)?.names ?? []];
  }

  /** Lists all patterns if `lists` has all channels, and otherwise counts the receivers of `names`. */
  #countReceivers(
    tenant: TenantId,
    names: readonly Bytes[],
    lists: LoggedCounts,
  ): LoggedReceivers {
    const hub = this.#channels.of(tenant);
    const patterns = lists.isComplete ? firstNames(hub.eachName("pattern")) : undefined;
    if (patterns?.isAll) {
      const counted = [...patterns.names].map((name) =>
        [name, hub.count("pattern", name)] as const
      );
      return { named: [], patterns: counted };
    }
    const named = [...new Set(names)].map((name) =>
      [name, hub.receivers("channel", name), hub.receivers("shard", name)] as const
    );
    return { named };
  }

  #count(tenant: TenantId, args: readonly Bytes[]): LoggedCounts {
    const hub = this.#channels.of(tenant);
    const channels = firstNames(hub.eachName("channel"));
    const shardChannels = firstNames(hub.eachName("shard"));
    const isComplete = channels.isAll && shardChannels.isAll;
    const selectedNames = isComplete ? [] : this.#likelyNames(tenant, args);
    const counts = (space: CountedSpace, names: Iterable<Bytes>) =>
      [...isComplete ? names : selectedNames].map((name) =>
        [name, hub.count(space, name)] as const
      );
    return {
      isComplete,
      channel: counts("channel", channels.names),
      shard: counts("shard", shardChannels.names),
      patterns: hub.nameCount("pattern"),
    };
  }
}

/** The distinct names of `source` that fit in NAMES_BYTES_MAX, and whether these are all. */
function firstNames(source: Iterable<Bytes>): { names: Set<Bytes>; isAll: boolean } {
  const names = new Set<Bytes>();
  let bytes = 0;
  for (const name of source) {
    if (!names.has(name)) bytes += NAME_BYTES + name.length;
    if (bytes > NAMES_BYTES_MAX) return { names, isAll: false };
    names.add(name);
  }
  return { names, isAll: true };
}
