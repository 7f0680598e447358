import type { ServeConfig } from "../src/server/config.ts";
import { isLoopback } from "./peer_address.ts";
import { UsageError } from "./usage_error.ts";
import { readSecretFile, type SecretFile } from "./secret_file.ts";
import type { Environment } from "./flags.ts";

const YES = /^(yes|true|1)$/i;
const NO = /^(no|false|0)$/i;

/** The variables of Redis and Valkey images. */
export const REDIS_VARIABLE = /^(REDIS_|VALKEY_|ALLOW_EMPTY_PASSWORD$)/;

/** The password that those variables give, and the variable's name. Throws UsageError. */
export function redisPassword(
  environment: Environment,
): SecretFile & { readonly variable: string } | undefined {
  for (const variable of ["REDIS_PASSWORD", "VALKEY_PASSWORD"]) {
    const password = environment[variable];
    if (password) return { secret: password, verbatim: password, variable };
    const path = environment[`${variable}_FILE`];
    if (path) return { ...readSecretFile(`${variable}_FILE`, path), variable: `${variable}_FILE` };
  }
  return undefined;
}

/** Whether the environment permits a server without a password, as Bitnami's images do. */
export function allowsEmptyPassword(environment: Environment): boolean {
  return YES.test(environment.ALLOW_EMPTY_PASSWORD ?? "");
}

/** The commands that a variable of Bitnami's images disables. */
export function disabledCommands(environment: Environment): readonly string[] {
  return variablesNamed(environment, "DISABLE_COMMANDS").flatMap(([, list]) =>
    list.split(/[\s,"']+/)
  );
}

/**
 * The variables `REDIS_name` and `VALKEY_name` that are set, with their values. As in Bitnami's
 * images, each can also name a file with its value.
 */
function variablesNamed(environment: Environment, name: string): (readonly [string, string])[] {
  return [`REDIS_${name}`, `VALKEY_${name}`].flatMap((variable) => {
    const value = environment[variable];
    const file = `${variable}_FILE`;
    const path = environment[file];
    if (path) return [[file, readSecretFile(file, path).secret] as const];
    return value ? [[variable, value.trim()] as const] : [];
  });
}

/** The flags of redis-server that restrict access. */
const RESTRICTING_FLAG =
  /(?<=(?:^|[\s"'])--)(requirepass|user|aclfile|rename-command|bind|port(?= 0)|tls-[\w-]+|unixsocket\w*|replicaof|slaveof|include|protected-mode(?= yes)|enable-debug-command(?= no))/gi;

/** Variables of Redis images that a node does not read. */
const UNSUPPORTED_VARIABLES: readonly {
  readonly names: readonly string[];
  readonly value: RegExp;
  /** Whether the node is as restricted as the variable asks. Absent if it restricts nothing. */
  readonly isMet?: (config: ServeConfig, value: string, environment: Environment) => boolean;
  readonly remedy: string;
}[] = [
  {
    names: ["ACLFILE"],
    value: /./,
    isMet: ({ parameters }) => Boolean(parameters?.aclfile),
    remedy: "--aclfile",
  },
  {
    names: ["TLS_ENABLED"],
    value: YES,
    isMet: ({ port, tls }, _, environment) =>
      port === "off" && tls !== undefined && (tls.authClients === "yes" ||
        variablesNamed(environment, "TLS_AUTH_CLIENTS").some(([, value]) => !YES.test(value))),
    remedy: "--port 0, --tls-port, --tls-cert-file, --tls-key-file and --tls-ca-cert-file",
  },
  {
    names: ["ALLOW_REMOTE_CONNECTIONS"],
    value: NO,
    isMet: (config) => [config, ...config.otherHosts ?? []].every(({ host }) => isLoopback(host)),
    remedy: "--bind 127.0.0.1",
  },
  {
    names: ["REPLICATION_MODE"],
    value: /^(slave|replica)$/i,
    isMet: ({ replicaOf, replica }) => replicaOf !== undefined || replica === true,
    remedy: "--replicaof and --masterauth",
  },
  {
    names: ["PORT_NUMBER"],
    value: /^0$/,
    isMet: ({ port }) => port === "off",
    remedy: "--port 0 with --tls-port",
  },
  { names: ["PORT_NUMBER"], value: /^(?!(6379|0)$)/, remedy: "--port" },
  { names: ["OVERRIDES_FILE"], value: /./, isMet: () => false, remedy: "--include" },
  {
    names: ["EXTRA_FLAGS", "ARGS"],
    value: /./,
    isMet: ({ given }, flags) =>
      (flags.match(RESTRICTING_FLAG) ?? []).every((name) => given?.has(name.toLowerCase())),
    remedy: "the server's arguments",
  },
];

/**
 * Returns warnings for the unsupported variables that restrict nothing. Throws UsageError if the
 * node would be less restricted than a variable asks.
 */
export function checkUnsupportedVariables(environment: Environment, config: ServeConfig): string[] {
  return UNSUPPORTED_VARIABLES.flatMap(({ names, value: pattern, isMet, remedy }) =>
    names.flatMap((name) => variablesNamed(environment, name)).flatMap(([variable, value]) => {
      if (!pattern.test(value)) return [];
      if (isMet === undefined) return [`${variable} has no effect: use ${remedy}`];
      if (isMet(config, value, environment)) return [];
      throw new UsageError(`${variable} cannot be enforced: use ${remedy}, and unset the variable`);
    })
  );
}
