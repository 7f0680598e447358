import { readFileSync } from "node:fs";
import { UsageError } from "./usage_error.ts";
import { messageOf } from "../src/base/errors.ts";

type Environment = Readonly<Record<string, string | undefined>>;

/** The variables of Redis and Valkey images that a node reads. */
export const REDIS_VARIABLE = /^((REDIS|VALKEY)_PASSWORD(_FILE)?|ALLOW_EMPTY_PASSWORD)$/;

/** The password that those variables give, and the variable's name. Throws UsageError. */
export function redisPassword(
  environment: Environment,
): { readonly password: string; readonly variable: string } | undefined {
  for (const variable of ["REDIS_PASSWORD", "VALKEY_PASSWORD"]) {
    const password = environment[variable];
    if (password) return { password, variable };
    const path = environment[`${variable}_FILE`];
    if (!path) continue;
    try {
      const password = readFileSync(path, "utf8").replace(/[\r\n]+$/, "");
      return { password, variable: `${variable}_FILE` };
    } catch (error) {
      throw new UsageError(`${variable}_FILE: ${messageOf(error)}`);
    }
  }
  return undefined;
}

/** Whether the environment permits a server without a password, as Bitnami's images do. */
export function allowsEmptyPassword(environment: Environment): boolean {
  return /^(yes|true|1)$/i.test(environment.ALLOW_EMPTY_PASSWORD ?? "");
}
