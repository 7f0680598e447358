// Settings that restrict access. Each either takes effect, or stops the start.
import type { Bytes } from "../../src/base/bytes.ts";
import { RUNTIME_NAME } from "../../src/runtime/runtime.ts";
import type { ServeConfig } from "../../src/server/config.ts";
import { checkContext, defaultCiphers } from "../../src/sockets/tls.ts";
import { UsageError } from "../usage_error.ts";
import type { TlsPolicy } from "../../src/base/tls_policy.ts";

const VERSIONS = ["TLSv1.2", "TLSv1.3"] as const;
/** What each runtime offers for TLS 1.3. */
const SUITES = ["TLS_AES_256_GCM_SHA384", "TLS_CHACHA20_POLY1305_SHA256", "TLS_AES_128_GCM_SHA256"];
/** The settings that restrict a TLS connection to a replication source. */
const SOURCE_FLAGS = ["tls-protocols", "tls-ciphers", "tls-ciphersuites", "tls-ca-cert-file"];

type AnySettings = Readonly<Record<string, unknown>>;

/** The error for a restriction that cannot take effect. */
function notEnforceable(setting: string, remedy: string): UsageError {
  return new UsageError(`${setting} cannot be enforced: ${remedy}`);
}

/** Throws UsageError for the TLS restrictions of Redis that have another form in Balsa. */
export function refuseRedisTls(settings: AnySettings, { tls }: ServeConfig): void {
  if (
    settings["tls-cluster"] === "yes" && settings["cluster-secret"] && tls?.peers !== "required"
  ) {
    throw notEnforceable("tls-cluster yes", "set tls-peers required, or remove the setting");
  }
  if ((settings["tls-auth-clients-user"] ?? "off") !== "off" && tls !== undefined) {
    throw notEnforceable(
      "tls-auth-clients-user",
      "give each user a password for AUTH, and remove the setting",
    );
  }
}

/**
 * For a node that starts without TLS, and so checks no TLS settings: why it must not replicate over
 * TLS after a CONFIG SET. Undefined if no setting restricts that connection.
 */
export function whyNoSourceTls(settings: AnySettings): string | undefined {
  const name = SOURCE_FLAGS.find((each) => settings[each]);
  return name && `${name} was not loaded, because the node started without TLS: ` +
      "restart it with --tls-replication yes";
}

/**
 * The policy of `tls-protocols`, `tls-ciphers` and `tls-ciphersuites`. Throws UsageError if this
 * runtime cannot enforce it.
 */
export function tlsPolicy(parameters: Readonly<Record<string, Bytes>>): TlsPolicy {
  const protocols = parameters["tls-protocols"] ?? "";
  const protocolNames = protocols.toLowerCase().split(/[\s,"']+/);
  const namedVersions = VERSIONS.filter((each) => protocolNames.includes(each.toLowerCase()));
  if (protocols !== "" && namedVersions.length === 0) {
    throw notEnforceable("tls-protocols", "name TLSv1.2, TLSv1.3 or both");
  }
  const versions = namedVersions.length > 0 ? namedVersions : VERSIONS;
  /** Returns a parameter's list of ciphers. Throws if `whyUnusable` returns a reason. */
  const checkedList = (name: string, whyUnusable: (list: string) => string | undefined) => {
    const reason = parameters[name] ? whyUnusable(parameters[name]) : undefined;
    if (reason === undefined) return parameters[name];
    throw notEnforceable(name, reason);
  };
  const ciphers = versions.includes("TLSv1.2") ? checkedList("tls-ciphers", whyNoCiphers) : "";
  const hasAllSuites = SUITES.every((suite) =>
    parameters["tls-ciphersuites"]?.split(":").includes(suite)
  );
  const suites = versions.includes("TLSv1.3") && !hasAllSuites
    ? checkedList("tls-ciphersuites", whyNoSuites)
    : "";
  // node:tls has one list for both versions, and turns TLS 1.2 off if that has no cipher for it.
  const list = suites ? `${suites}:${ciphers || defaultCiphers()}` : ciphers;
  return { minVersion: versions[0], maxVersion: versions.at(-1), ...list && { ciphers: list } };
}

function whyNoCiphers(list: string): string | undefined {
  if (RUNTIME_NAME !== "deno") return whyInvalid(list);
  return "Deno cannot choose ciphers, so use Bun, Node.js or tls-protocols TLSv1.3, or remove the setting";
}

function whyNoSuites(list: string): string | undefined {
  if (RUNTIME_NAME !== "node") {
    return "only Node.js can choose the ciphers of TLS 1.3, so use it or tls-protocols TLSv1.2, " +
      "or remove the setting";
  }
  return /^(TLS_\w+(:|$))+$/.test(list) ? whyInvalid(list) : `name suites such as ${SUITES[0]}`;
}

function whyInvalid(ciphers: string): string | undefined {
  try {
    checkContext({ policy: { ciphers } });
    return undefined;
  } catch {
    return "the TLS library refuses this list, so give the full name of each cipher";
  }
}
