import { Buffer } from "node:buffer";
import { gunzipSync } from "node:zlib";
import type { Bytes } from "../../base/bytes.ts";
import type { OptionalServices } from "../../base/optional_services.ts";
import type { HttpRequest } from "../http/protocol/request_body.ts";
import { HttpResponse } from "../http/protocol/response.ts";

/** A file of the console, as `console/build.ts` makes it. */
interface ConsoleFile {
  readonly type: string;
  readonly etag: string;
  /** Packed with gzip, in base64. */
  readonly gzip: string;
}

type FilesByPath = Readonly<Record<string, ConsoleFile>>;

/** The pages may connect only to this server, and may not run scripts from stored data. */
const SECURITY: Readonly<Record<string, Bytes>> = {
  "Content-Security-Policy": "default-src 'none'; script-src 'self'; style-src 'self'; " +
    "img-src 'self' data:; connect-src 'self'; base-uri 'none'; form-action 'none'; " +
    "frame-ancestors 'none'",
  "X-Content-Type-Options": "nosniff",
  "Referrer-Policy": "no-referrer",
  "Cross-Origin-Opener-Policy": "same-origin",
};
const NOT_BUILT = "The console is not built: run npm run build, and start again.\n";
const STOPPED = "The console has stopped after an error: see balsa status, and restart the node.\n";

/** Whether a path belongs to the console. */
export function isOfConsole(path: Bytes): boolean {
  return path === "/console" || path.startsWith("/console/");
}

/** Serves the files of the console. They hold no data, so they ask for no token. */
export class ConsoleFiles {
  readonly #services: OptionalServices;
  #files: Promise<FilesByPath | undefined> | undefined;

  constructor(services: OptionalServices) {
    this.#services = services;
  }

  async answer(request: HttpRequest, path: Bytes): Promise<HttpResponse> {
    const response = await this.#services.runAsync("console", () => this.#answer(request, path));
    return response ?? plain(503, STOPPED);
  }

  async #answer({ method, headers }: HttpRequest, path: Bytes): Promise<HttpResponse> {
    if (method !== "GET" && method !== "HEAD") {
      return plain(405, "Method Not Allowed\n", { "Allow": "GET, HEAD" });
    }
    this.#files ??= loadFiles();
    const files = await this.#files;
    if (files === undefined) return plain(503, NOT_BUILT);
    const file = Object.hasOwn(files, path) ? files[path] : undefined;
    if (file === undefined) return plain(404, "Not Found\n");
    const { type, etag, gzip } = file;
    const common = {
      ...SECURITY,
      "Cache-Control": "no-cache",
      "ETag": etag,
      "Vary": "Accept-Encoding",
    };
    if (headers.get("if-none-match") === etag) return new HttpResponse(304, common, undefined);
    const packed = Buffer.from(gzip, "base64");
    const isPacked = /\bgzip\b/.test(headers.get("accept-encoding") ?? "");
    const body = isPacked ? packed : gunzipSync(packed);
    return new HttpResponse(200, {
      ...common,
      "Content-Type": type,
      ...(isPacked ? { "Content-Encoding": "gzip" } : {}),
    }, body.toString("latin1"));
  }
}

function plain(
  status: number,
  text: string,
  headers: Readonly<Record<string, Bytes>> = {},
): HttpResponse {
  const type = { "Content-Type": "text/plain; charset=utf-8", "Cache-Control": "no-store" };
  return new HttpResponse(status, { ...SECURITY, ...type, ...headers }, text);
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
