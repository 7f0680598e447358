import type { Context, MiddlewareHandler } from "hono";
import { Buffer } from "node:buffer";
import { gunzipSync } from "node:zlib";
import type { Bytes } from "../../base/bytes.ts";
import type { OptionalServices } from "../../base/optional_services.ts";

/** A file of the console, as `console/build.ts` makes it. */
interface ConsoleFile {
  readonly type: string;
  readonly etag: string;
  /** Compressed with gzip, in base64. */
  readonly gzip: string;
}

type FilesByPath = Readonly<Record<string, ConsoleFile>>;

/** The pages may connect only to this server, and may not run scripts from stored data. */
const SECURITY_HEADERS: Readonly<Record<string, Bytes>> = {
  "Content-Security-Policy": "default-src 'none'; script-src 'self'; style-src 'self'; " +
    "img-src 'self' data:; connect-src 'self'; base-uri 'none'; form-action 'none'; " +
    "frame-ancestors 'none'",
  "X-Content-Type-Options": "nosniff",
  "Referrer-Policy": "no-referrer",
  "Cross-Origin-Opener-Policy": "same-origin",
};
const NOT_BUILT =
  "The console is not built: run npm run build or deno task build, and start again.\n";
const STOPPED = "The console has stopped after an error: see balsa status, and restart the node.\n";

/** Serves the files of the console. They contain no data, so they need no token. */
export class ConsoleFiles {
  readonly #services: OptionalServices;
  #files: Promise<FilesByPath | undefined> | undefined;

  constructor(services: OptionalServices) {
    this.#services = services;
  }

  /**
   * Returns the middleware for the console's paths. It skips paths for which `hasRoute` is true.
   */
  serve(hasRoute: (path: string) => boolean): MiddlewareHandler {
    return async (c, next) => {
      if (hasRoute(c.req.path)) return await next();
      const response = await this.#services.runAsync("console", () => this.#answer(c));
      return response ?? textResponse(c, 503, STOPPED);
    };
  }

  async #answer(c: Context): Promise<Response> {
    const { method } = c.req;
    // The page's URLs are relative, so a trailing slash needs a different page. Routes ignore that
    // slash, so check the URL.
    const path = new URL(c.req.url).pathname === "/console/" ? "/console/" : c.req.path;
    if (method !== "GET" && method !== "HEAD") {
      c.header("Allow", "GET, HEAD");
      return textResponse(c, 405, "Method Not Allowed\n");
    }
    this.#files ??= loadFiles();
    const files = await this.#files;
    if (files === undefined) return textResponse(c, 503, NOT_BUILT);
    const file = Object.hasOwn(files, path) ? files[path] : undefined;
    if (file === undefined) return textResponse(c, 404, "Not Found\n");
    const { type, etag, gzip } = file;
    const commonHeaders = {
      ...SECURITY_HEADERS,
      "Cache-Control": "no-cache",
      "ETag": etag,
      "Vary": "Accept-Encoding",
    };
    if (c.req.header("if-none-match") === etag) return c.body(null, 304, commonHeaders);
    const compressed = Buffer.from(gzip, "base64");
    const acceptsGzip = /\bgzip\b/.test(c.req.header("accept-encoding") ?? "");
    const body = acceptsGzip ? compressed : gunzipSync(compressed);
    return c.body(new Uint8Array(body), 200, {
      ...commonHeaders,
      "Content-Type": type,
      ...(acceptsGzip ? { "Content-Encoding": "gzip" } : {}),
    });
  }
}

function textResponse(c: Context, status: 404 | 405 | 503, text: string): Response {
  const type = { "Content-Type": "text/plain; charset=utf-8", "Cache-Control": "no-store" };
  return c.body(text, status, { ...SECURITY_HEADERS, ...type });
}

/** The files, which `npm install` builds; undefined if they are not built. */
async function loadFiles(): Promise<FilesByPath | undefined> {
  try {
    const { default: files } = await import("../../../dist/console.json", {
      with: { type: "json" },
    });
    return files;
  } catch {
    return undefined;
  }
}
