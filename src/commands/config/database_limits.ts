import type { Bytes } from "../../base/bytes.ts";
import { DATABASES_MAX } from "../../constants.ts";
import type { ConfigType } from "./types.ts";

/** The settings of one database in the parameter `db`. */
export interface DatabaseLimit {
  /** 0: no limit of its own. */
  readonly maxBytes: number;
  /** Undefined: the policy of maxmemory-policy. */
  readonly policy: Bytes | undefined;
}

/** Parses a canonical value of the parameter `db`. */
export function parseDatabaseLimits(text: Bytes): ReadonlyMap<number, DatabaseLimit> {
  const limits = new Map<number, DatabaseLimit>();
  for (const entry of text.split(" ").filter((each) => each !== "")) {
    const colon = entry.indexOf(":");
    const fields = new Map(
      entry.slice(colon + 1).split(",").map((each) => {
        const [name, value] = each.split("=");
        return [name, value];
      }),
    );
    const maxBytes = Number(fields.get("maxmemory") ?? 0);
    limits.set(Number(entry.slice(0, colon)), { maxBytes, policy: fields.get("policy") });
  }
  return limits;
}

/**
 * `N:maxmemory=BYTES,policy=NAME …`: a limit and a policy for single databases. Databases that the
 * new value omits keep theirs; `N:maxmemory=0` removes both.
 */
export function databaseLimits(sizeType: ConfigType, policyType: ConfigType): ConfigType {
  const types = new Map([["maxmemory", sizeType], ["policy", policyType]]);
  return {
    parse(text, previous = "") {
      const limits = new Map(parseDatabaseLimits(previous));
      for (const entry of text.split(" ").filter((each) => each !== "")) {
        const [, number, rest] = /^([0-9]+):(.+)$/s.exec(entry) ?? [];
        if (rest === undefined) {
          return { error: "argument must be like 1:maxmemory=100mb,policy=allkeys-lru" };
        }
        if (Number(number) >= DATABASES_MAX) {
          return { error: `databases are numbered from 0 to ${DATABASES_MAX - 1}` };
        }
        const fields = new Map<string, Bytes>();
        for (const field of rest.split(",")) {
          const equals = field.indexOf("=");
          const name = field.slice(0, Math.max(0, equals)).toLowerCase();
          const type = types.get(name);
          if (type === undefined || fields.has(name)) {
            return { error: "a database takes maxmemory=SIZE and policy=NAME, each once" };
          }
          const parsed = type.parse(field.slice(equals + 1));
          if ("error" in parsed) return { error: `${name} of database ${number}: ${parsed.error}` };
          fields.set(name, parsed.value);
        }
        const maxBytes = Number(fields.get("maxmemory") ?? 0);
        limits.set(Number(number), { maxBytes, policy: fields.get("policy") });
      }
      return { value: textOf(limits) };
    },
  };
}

function textOf(limits: ReadonlyMap<number, DatabaseLimit>): Bytes {
  return [...limits].sort(([a], [b]) => a - b).flatMap(([db, { maxBytes, policy }]) => {
    const fields = [
      ...(maxBytes > 0 ? [`maxmemory=${maxBytes}`] : []),
      ...(policy === undefined ? [] : [`policy=${policy}`]),
    ];
    return fields.length === 0 ? [] : [`${db}:${fields.join(",")}`];
  }).join(" ");
}
