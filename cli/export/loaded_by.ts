import { MODULE_TYPES } from "../../src/commands/module_types.ts";
import type { RdbTarget, WrittenCounts } from "../../src/commands/rdb/value.ts";

/** The servers that load a file, as a sentence. */
export function loadedBy(counts: WrittenCounts, target: RdbTarget): string {
  const { newer, modules, streams86, streams88, ambiguous } = counts;
  const servers = ["Balsa"];
  const types = MODULE_TYPES.filter(({ name }) => modules[name] > 0);
  const names = types.filter(({ rdbType }) => rdbType === undefined)
    .map(({ label, exported }) => exported.moduleLabel ?? label);
  const labels = [...new Set(names)].map((name) => `the ${name} module`).join(" and ");
  const module = labels && ` (with ${labels})`;
  const isForValkey = target.startsWith("valkey");
  const ofCore = streams88 > 0 ? "8.8" : streams86 > 0 ? "8.6" : newer > 0 ? "7.4" : "7.0";
  const redis = [ofCore, ...types.map(({ exported }) => exported.redisMin ?? ofCore)].sort().at(-1);
  const isLongForm = ambiguous > 0 && (target === "redis-7.0" || target === "valkey-9.0");
  if (!isForValkey && !isLongForm) servers.push(`Redis ${redis} and newer${module}`);
  else if (!isForValkey && redis !== "8.8") servers.push(`Redis ${redis} to 8.6${module}`);
  if (streams86 + streams88 === 0 && (isForValkey || newer === 0)) {
    const first = !isForValkey ? "7.2" : ambiguous > 0 && !isLongForm ? "9.1" : "9.0";
    const versions = !isLongForm ? `${first} and newer` : isForValkey ? first : `${first} to 9.0`;
    servers.push(`Valkey ${versions}${module}`);
  }
  const able = servers.filter((server, at) =>
    at === 0 ||
    types.every(({ exported }) => exported.loadedBy.some((name) => server.startsWith(name)))
  );
  return `The file can be loaded by: ${able.join(", ")}`;
}

/** Why other servers do not load a file, a line for each reason. */
export function limitsOf(counts: WrittenCounts, target: RdbTarget): readonly string[] {
  const { newer, modules, streams86, streams88, ambiguous } = counts;
  const isMarked = target === "redis-8.8";
  const reasons: readonly (readonly [what: string, count: number, text: string])[] = [
    [
      "Hashes whose fields expire",
      target.startsWith("valkey") ? 0 : newer,
      "Only Balsa and Redis 7.4 or newer load such a file. For Valkey, add --for valkey-9.1",
    ],
    ...MODULE_TYPES.map(({ name, exported }) =>
      [exported.plural, modules[name] ?? 0, exported.note] as const
    ),
    ["Streams with ids of XADD IDMP", streams86, "They need Redis 8.6 or newer"],
    [
      "Streams with entries that XNACK released",
      streams88 - (isMarked ? ambiguous : 0),
      "They need Redis 8.8 or newer",
    ],
    [
      "Streams with a field or value of exactly 16378, 2097146 or 268435450 bytes",
      ambiguous,
      isMarked
        ? "Servers store these differently: for a server other than Redis 8.8, name it with --for"
        : "Servers that are not named above may load the file, and crash when these are read",
    ],
  ];
  return reasons.filter(([, count]) => count > 0)
    .map(([what, count, text]) => `${what}: ${count}. ${text}`);
}
