import type { Bytes } from "../../../base/bytes.ts";
import type { DataCommand } from "../../../commands/command.ts";
import type { CountedSpace, LoggedCounts } from "../../../commands/pubsub/logged_counts.ts";
import { idleTimesOf } from "../../../commands/scripting/idle_time.ts";
import type { ScriptSurroundings } from "../../../commands/scripting/surroundings.ts";
import type { TenantId } from "../../../storage/databases.ts";
import type { RedisOperations } from "../../../storage/redis_operations.ts";
import { withCounts, withoutWrappers } from "../../entries/run_as.ts";
import type { Channels } from "./channels.ts";
import type { Session } from "../../clients/session.ts";

/** The most bytes of channel names that are logged with a script, from each source of names. */
const NAMES_BYTES_MAX = 8 * 1024;
/** The overhead of a name besides its bytes. */
const NAME_BYTES = 8;
/** The limit for the cache `#calls`. At the limit, the cache is emptied. */
const SCRIPTS_MAX = 4096;

/** Which of the commands whose answers differ between nodes a script may call. */
type Calls = Readonly<Record<"pubsub" | "idleTime", boolean>>;

function callsIn(text: Bytes): Calls {
  return { pubsub: /["']pubsub["']/i.test(text), idleTime: /["']idletime["']/i.test(text) };
}

/**
 * Adds subscriber counts to the Raft log entry of each script that may call PUBSUB, so that the
 * script gets the same result on all nodes. If there are few channels, all counts are logged.
 * Otherwise only the counts of channels that the request names, or that scripts have recently
 * queried, are logged. A script that may call OBJECT IDLETIME also gets the idle times of its
 * declared keys.
 */
export class ScriptCounts {
  readonly #channels: Channels;
  readonly #scripting: ScriptSurroundings;
  readonly #ops: RedisOperations;
  /** By the SHA-1 of a script, or the id of its library. */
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
    { tenantId: tenant, db }: Session,
    command: DataCommand,
    request: readonly Bytes[],
  ): readonly [DataCommand, readonly Bytes[]] | undefined {
    const unwrapped = withoutWrappers(request);
    // `[IDEMPOTENT key ttl-ms] EVAL script numkeys key… arg…`, and likewise EVALSHA and FCALL.
    const argv = command.name === "idempotent" ? unwrapped.slice(3) : unwrapped;
    if (argv.length < 3) return undefined;
    const keysEnd = 3 + Number(argv[2]);
    const { pubsub, idleTime } = this.#callsOf(tenant, argv);
    // A script may take the name of the command to call from ARGV[1], so check that too.
    const isPubSubInArgv = argv[keysEnd]?.length === 6 && argv[keysEnd].toLowerCase() === "pubsub";
    if (!pubsub && !idleTime && !isPubSubInArgv) return undefined;
    const idleTimes = idleTime ? idleTimesOf(this.#ops, db, argv.slice(3, keysEnd)) : undefined;
    const counts: LoggedCounts = { ...this.#count(tenant, argv.slice(3)), idleTimes };
    return withCounts(JSON.stringify(counts), command, request);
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

  #callsOf(tenant: TenantId, argv: readonly Bytes[]): Calls {
    const name = argv[0].toLowerCase();
    const script = argv[1];
    if (name === "eval") return callsIn(script);
    const library = name === "fcall"
      ? this.#scripting.librariesOf(tenant).find(script)?.[0]
      : undefined;
    const id = library?.source.id ?? script;
    const known = this.#callsByScript.get(id);
    if (known !== undefined) return known;
    const text = library?.code ?? this.#scripting.table.find(tenant, script.toLowerCase());
    // The script is unknown, but an earlier command of the pipeline may load it.
    if (text === undefined) return { pubsub: true, idleTime: true };
    if (this.#callsByScript.size === SCRIPTS_MAX) this.#callsByScript.clear();
    return this.#callsByScript.set(id, callsIn(text)).get(id)!;
  }

  #count(tenant: TenantId, args: readonly Bytes[]): LoggedCounts {
    const hub = this.#channels.of(tenant);
    const channels = firstNames(hub.eachName("channel"));
    const shardChannels = firstNames(hub.eachName("shard"));
    const isComplete = channels.isAll && shardChannels.isAll;
    const selectedNames = isComplete
      ? []
      : [...firstNames(args).names, ...this.#queriedChannels.get(tenant)?.names ?? []];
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
