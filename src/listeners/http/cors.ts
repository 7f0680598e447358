import type { Bytes } from "../../base/bytes.ts";
import type { HttpRequest } from "./protocol/request_body.ts";

/**
 * Decides which web pages may use the listener. `origins`: "*", or origins separated by commas;
 * undefined: only pages from the listener's own origin.
 */
export class CorsPolicy {
  /** Whether pages of all origins may send requests. */
  readonly allowsAll: boolean;
  readonly #origins: ReadonlySet<string>;

  constructor(origins: string | undefined) {
    const names = (origins ?? "").split(",").map((name) => name.trim()).filter(Boolean);
    this.allowsAll = names.includes("*");
    this.#origins = new Set(names);
  }

  /**
   * Whether pages of any other origin may send requests. If not, responses need no CORS headers.
   */
  get enabled(): boolean {
    return this.allowsAll || this.#origins.size > 0;
  }

  /**
   * Whether a page of an origin that is not allowed made this request, according to the browser.
   * This matters for servers without a token: any page could write to a server on the visitor's own
   * machine.
   */
  isForeign(headers: HttpRequest["headers"]): boolean {
    const origin = headers.get("origin");
    if (origin !== null) return !this.#allows(origin) && !isOwnOrigin(origin, headers);
    const site = headers.get("sec-fetch-site");
    return !this.allowsAll && (site === "cross-site" || site === "same-site");
  }

  /** The headers that allow the requesting page to read the response. */
  headersFor(request: HttpRequest["headers"]): Record<string, Bytes> {
    const vary: Record<string, Bytes> = this.allowsAll ? {} : { "Vary": "Origin" };
    const origin = request.get("origin");
    if (origin === null || !this.#allows(origin)) return vary;
    return {
      ...vary,
      "Access-Control-Allow-Origin": this.allowsAll ? "*" : origin,
      ...this.allowsAll ? {} : { "Access-Control-Allow-Credentials": "true" },
      "Access-Control-Expose-Headers": EXPOSED_HEADERS,
    };
  }

  /** The headers of the response to OPTIONS, also for a preflight, besides those of `headersFor`. */
  preflightHeaders(request: HttpRequest["headers"], methods: string): Record<string, Bytes> {
    const headers: Record<string, Bytes> = { "Allow": methods, "Cache-Control": "no-store" };
    const origin = request.get("origin");
    if (origin !== null && this.#allows(origin)) {
      headers["Access-Control-Allow-Methods"] = methods;
      // A wildcard would not include Authorization, so the requested headers are repeated.
      const requestedHeaders = request.get("access-control-request-headers");
      if (requestedHeaders !== null) headers["Access-Control-Allow-Headers"] = requestedHeaders;
      headers["Access-Control-Max-Age"] = String(PREFLIGHT_MAX_AGE_S);
    }
    return headers;
  }

  #allows(origin: string): boolean {
    return this.allowsAll || this.#origins.has(origin);
  }
}

function isOwnOrigin(origin: string, headers: HttpRequest["headers"]): boolean {
  const host = pageHost(headers) ?? headers.get("host");
  return host !== null && (origin === `http://${host}` || origin === `https://${host}`);
}

/**
 * The host of the page, if the page requested its own origin. A proxy may have rewritten `Host`.
 * Browsers send `Sec-Fetch-Site` only over HTTPS and on localhost, so the console adds its own
 * header. A page of another origin could send that header only after a preflight, which is refused.
 */
export function pageHost(headers: HttpRequest["headers"]): Bytes | undefined {
  const site = headers.get("sec-fetch-site");
  const isOwn = site === null ? headers.get("balsa-console") !== null : site === "same-origin";
  return isOwn ? headers.get("origin")?.replace(/^https?:\/\//, "") : undefined;
}

const PREFLIGHT_MAX_AGE_S = 7200;
const EXPOSED_HEADERS = "Upstash-Sync-Token, Balsa-Index, Balsa-Node, Balsa-Role";
