import type { OtherHost } from "../../src/server/config.ts";
import { bareHost } from "../peer_address.ts";
import { UsageError } from "../usage_error.ts";

const ANY_IPV4 = "0.0.0.0";
const ANY = "::";

/** The addresses of `--host` or `bind`. */
export interface BoundAddresses {
  /** The one for other nodes, and in messages. "*" is all addresses. */
  readonly main: string;
  readonly others: readonly OtherHost[];
}

/**
 * Parses addresses separated by spaces or commas. With "-" before it, an address may be
 * unavailable. Throws UsageError if there is none.
 */
export function boundAddresses(text: string): BoundAddresses {
  if (text === "*") return { main: "*", others: [] };
  const words = text.match(/[^\s,]+/g);
  if (words === null) throw new UsageError(`--host "${text}" has no address`);
  const all = words.map((word) => {
    const host = bareHost(word.replace(/^-/, ""));
    return {
      host: host === "*" ? ANY_IPV4 : host === "::*" ? ANY : host,
      isOptional: word[0] === "-",
    };
  });
  const has = (wanted: string) => all.some(({ host }) => host === wanted);
  // A socket on "::" takes IPv4 too.
  if (has(ANY)) return { main: has(ANY_IPV4) ? "*" : ANY, others: [] };
  const main = has(ANY_IPV4) ? ANY_IPV4 : (all.find((each) => !each.isOptional) ?? all[0]).host;
  const others = all.filter(({ host }, at) =>
    host !== main && (main !== ANY_IPV4 || host.includes(":")) &&
    all.findIndex((each) => each.host === host) === at
  );
  return { main, others };
}
