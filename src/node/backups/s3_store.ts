import { Buffer } from "node:buffer";
import { createHash } from "node:crypto";
import { AwsV4Signer } from "aws4fetch";
import { type Clock, sleep } from "../../base/clock.ts";
import { messageOf } from "../../base/errors.ts";
import { systemLookup } from "../../sockets/lookups.ts";
import { CredentialCache, type S3Credentials } from "./s3_credentials.ts";
import {
  errorDocument,
  isVersioningEnabled,
  keepsVersion,
  type ListingPage,
  listingPage,
  objectBody,
  retryAfterMs,
} from "./s3_responses.ts";
import type { S3Location } from "./s3_settings.ts";
import type { BackupStore, StoredObject } from "./store.ts";
import { childText, errorReason } from "./xml.ts";

/** The limit on the attempts of one request. */
const ATTEMPTS = 5;
/** The base of the pause between attempts, which doubles with each attempt. */
const PAUSE_MS = 200;
/**
 * The longest time that a request waits for a `Retry-After` to end. If more time is left, the
 * request fails without being sent.
 */
const RETRY_AFTER_WAIT_MS_MAX = 60_000;
/** A longer `Retry-After` is shortened, so that one wrong header cannot stop the backup for days. */
const RETRY_AFTER_MS_MAX = 900_000;
/** An attempt ends when the server has been silent for this long. */
const SILENCE_MS = 15_000;
/**
 * The assumed upload rate for timeouts, because `fetch` hides the progress of an upload. Each retry
 * assumes half the rate.
 */
const UPLOAD_BYTES_PER_MS = 100;

export interface S3StoreOptions {
  readonly place: string;
  readonly location: S3Location;
  /** Called again from time to time, as credentials expire or are replaced. */
  readonly credentials: () => Promise<S3Credentials>;
  readonly clock: Clock;
  /** How long the server may be silent. */
  readonly timeoutMs?: number;
}

/** An error that a retry would not fix. */
class S3Error extends Error {
  override name = "S3Error";
  readonly status: number;

  constructor(message: string, status: number) {
    super(message);
    this.status = status;
  }
}

interface S3Request<T> {
  readonly method: "GET" | "PUT" | "DELETE";
  readonly url: string;
  readonly body?: Uint8Array;
  /** Validates the body of a successful response. If it throws, the request is sent again. */
  readonly read: (body: Uint8Array) => T | Promise<T>;
  /** The credentials need not permit this request, so a refusal does not renew them. */
  readonly isOptional?: boolean;
}

/** Backups in a bucket of Amazon S3, or of a server that speaks its protocol. */
export class S3Store implements BackupStore {
  readonly place: string;
  readonly billsRequests = true;
  readonly #options: S3StoreOptions;
  readonly #credentials: CredentialCache;
  /**
   * How long it took to resolve the server's name after the last timeout. This time is added to
   * later timeouts, because `fetch` does not report how long its own lookup takes.
   */
  #lookupMs = 0;
  /** The end of the server's `Retry-After` on the monotonic clock. It applies to all requests. */
  #retryAfter = { endMs: -Infinity, reason: "" };
  #onVersioned: (() => void) | undefined;

  constructor(options: S3StoreOptions) {
    this.place = options.place;
    this.#options = options;
    this.#credentials = new CredentialCache(options.credentials, options.clock);
  }

  async put(name: string, body: Uint8Array): Promise<void> {
    await this.#send({ method: "PUT", url: this.#urlOf(name), body, read: objectBody });
  }

  async get(name: string): Promise<Uint8Array | undefined> {
    try {
      return await this.#send({ method: "GET", url: this.#urlOf(name), read: objectBody });
    } catch (error) {
      if (error instanceof S3Error && error.status === 404) return undefined;
      throw error;
    }
  }

  async remove(name: string): Promise<void> {
    try {
      await this.#send({ method: "DELETE", url: this.#urlOf(name), read: objectBody });
    } catch (error) {
      if (!(error instanceof S3Error && error.status === 404)) throw error;
    }
  }

  async *list(directory: string, after = ""): AsyncGenerator<StoredObject> {
    const { prefix } = this.#options.location;
    const query = { prefix: prefix + directory, ...after && { "start-after": prefix + after } };
    for await (const page of this.#pages(query)) {
      for (const { name: key, bytes } of page.objects) {
        const name = key.slice(prefix.length);
        if (name > after) yield { name, bytes };
      }
    }
  }

  async directories(start: string): Promise<string[]> {
    const { prefix } = this.#options.location;
    const found = new Set<string>();
    for await (const page of this.#pages({ prefix: prefix + start, delimiter: "/" })) {
      for (const path of [...page.commonPrefixes, ...page.objects.map(({ name }) => name)]) {
        const [directory, rest] = path.slice(prefix.length).split("/");
        if (rest !== undefined) found.add(directory);
      }
    }
    return [...found];
  }

  watchVersioning(onVersioned: () => void): void {
    this.#onVersioned = onVersioned;
    const url = `${this.#options.location.bucketUrl}?versioning`;
    // If the server refuses this request, the response to the first DELETE reveals versioning.
    this.#send({ method: "GET", url, read: isVersioningEnabled, isOptional: true })
      .then((isEnabled) => isEnabled && this.#reportVersioned(), () => {});
  }

  #reportVersioned(): void {
    this.#onVersioned?.();
    this.#onVersioned = undefined;
  }

  /** The pages of ListObjectsV2. Each is validated as a whole before any entry is used. */
  async *#pages(
    parameters: { readonly prefix: string } & Readonly<Record<string, string>>,
  ): AsyncGenerator<ListingPage> {
    const query = new URLSearchParams({ "list-type": "2", ...parameters });
    const usedTokens = new Set<string>();
    let lastKey: string | undefined;
    const read = (body: Uint8Array) =>
      listingPage(body, { prefix: parameters.prefix, usedTokens, lastKey });
    for (;;) {
      const url = `${this.#options.location.bucketUrl}?${String(query).replaceAll("+", "%20")}`;
      const page = await this.#send({ method: "GET", url, read });
      yield page;
      if (page.nextToken === undefined) return;
      usedTokens.add(page.nextToken);
      lastKey = page.objects.at(-1)?.name ?? lastKey;
      query.set("continuation-token", page.nextToken);
    }
  }

  #urlOf(name: string): string {
    const { bucketUrl, prefix } = this.#options.location;
    return bucketUrl + (prefix + name).split("/").map(encodeURIComponent).join("/");
  }

  async #send<T>(request: S3Request<T>): Promise<T> {
    const { clock } = this.#options;
    for (let attempt = 1;; attempt++) {
      await this.#awaitRetryAfter();
      try {
        return await this.#attempt(request, attempt);
      } catch (error) {
        if (error instanceof S3Error || attempt === ATTEMPTS) throw withErrorCode(error);
        // Jitter, so that nodes that failed together do not retry together.
        await sleep(clock, PAUSE_MS * 2 ** attempt * (0.5 + Math.random() / 2));
      }
    }
  }

  /** Waits until the server's `Retry-After` has passed. Throws if that would take too long. */
  async #awaitRetryAfter(): Promise<void> {
    const { clock } = this.#options;
    for (;;) {
      const leftMs = this.#retryAfter.endMs - clock.monotonicMs();
      if (leftMs <= 0) return;
      if (leftMs > RETRY_AFTER_WAIT_MS_MAX) {
        throw new Error(`the server has asked for a long pause (${this.#retryAfter.reason})`);
      }
      await sleep(clock, Math.ceil(leftMs));
    }
  }

  #recordRetryAfter(headers: Headers, reason: string): void {
    const { clock } = this.#options;
    const pauseMs = Math.min(RETRY_AFTER_MS_MAX, retryAfterMs(headers, clock.wallMs()));
    const endMs = clock.monotonicMs() + pauseMs;
    if (endMs <= this.#retryAfter.endMs) return;
    this.#retryAfter = { endMs, reason: `${reason}; retry after ${Math.ceil(pauseMs / 1000)} s` };
  }

  /** Throws S3Error if another attempt is useless. After any other error, `#send` retries. */
  async #attempt<T>(request: S3Request<T>, attempt: number): Promise<T> {
    const { method, url, body } = request;
    const { region } = this.#options.location;
    const credentials = await this.#credentials.get().catch((error: Error) => {
      throw new S3Error(error.message, /* status */ 0);
    });
    const content = body && new Uint8Array(body);
    const headers = {
      "x-amz-content-sha256": createHash("sha256").update(content ?? "").digest("hex"),
      // Object Lock requires a checksum, and all servers know this one.
      ...content && { "content-md5": createHash("md5").update(content).digest("base64") },
    };
    const signer = new AwsV4Signer({ ...credentials, method, url, headers, service: "s3", region });
    const signed = await signer.sign();
    const uploadMs = (content?.length ?? 0) / UPLOAD_BYTES_PER_MS * 2 ** (attempt - 1);
    const init = { method, headers: signed.headers, body: content };
    const { response, answer } = await this.#exchange(signed.url, init, uploadMs);
    const { status } = response;
    if (response.ok) {
      try {
        if (method === "GET" && status !== 200) throw new Error(`unexpected status ${status}`);
        if (method === "DELETE" && keepsVersion(response.headers)) this.#reportVersioned();
        return await request.read(answer);
      } catch (error) {
        this.#recordRetryAfter(response.headers, messageOf(error));
        throw error;
      }
    }

    const xml = errorDocument(answer);
    const reason = errorReason(status, xml);
    this.#recordRetryAfter(response.headers, reason);
    // A request for the wrong region is answered with the right one, in one of three places.
    const bucketRegion = response.headers.get("x-amz-bucket-region") ?? childText(xml, "Region") ??
      /\bs3[.-]([a-z]{2}(?:-[a-z]+)+-\d+)\./.exec(childText(xml, "Endpoint") ?? "")?.[1] ?? region;
    const isOtherRegion = bucketRegion !== region && /^[\w-]{1,40}$/.test(bucketRegion);
    if (isOtherRegion && [301, 307, 400].includes(status)) {
      const remedy =
        `the bucket is in ${bucketRegion}, not in ${region}: set --backup-region ${bucketRegion}`;
      throw new S3Error(`${remedy} (${reason})`, status);
    }
    const isExpired = /\b(ExpiredToken|InvalidToken|TokenRefreshRequired):/.test(reason);
    if (status === 403 && request.isOptional) throw new S3Error(reason, status);
    if (status === 403 || isExpired) this.#credentials.invalidate(credentials);
    // Retry once with renewed credentials if the refused ones may have expired.
    const mayRenew = attempt === 1 && (isExpired || (status === 403 && "expiresMs" in credentials));
    if (mayRenew || isTransient(status, reason)) throw new Error(reason);
    throw new S3Error(reason, status);
  }

  /** Sends a request and reads the response. The timeout restarts whenever bytes arrive. */
  async #exchange(
    url: URL,
    init: RequestInit,
    uploadMs: number,
  ): Promise<{ readonly response: Response; readonly answer: Uint8Array }> {
    const { clock, timeoutMs = SILENCE_MS } = this.#options;
    const abort = new AbortController();
    const abortAfter = (ms: number) => clock.after(Math.ceil(ms), () => abort.abort());
    let timer = abortAfter(this.#lookupMs + timeoutMs + uploadMs);
    try {
      const response = await fetch(url, { ...init, redirect: "manual", signal: abort.signal });
      const reader = response.body?.getReader();
      const chunks: Uint8Array[] = [];
      for (;;) {
        timer.cancel();
        timer = abortAfter(timeoutMs);
        const { value } = await reader?.read() ?? {};
        if (value === undefined) return { response, answer: Buffer.concat(chunks) };
        chunks.push(value);
      }
    } catch (error) {
      if (!abort.signal.aborted) throw error;
      const startMs = clock.monotonicMs();
      systemLookup(url.hostname).then(
        () => this.#lookupMs = clock.monotonicMs() - startMs,
        () => {},
      );
      throw new Error("no answer in time");
    } finally {
      timer.cancel();
    }
  }
}

function isTransient(status: number, reason: string): boolean {
  return status === 408 || status === 409 || status === 429 ||
    (status >= 500 && status !== 501) || reason.includes("RequestTimeout:");
}

/** Adds the system's error code, which `fetch` hides in the cause. */
function withErrorCode(error: unknown): Error {
  const { message, cause } = error as Error & { cause?: { code?: string } };
  if (error instanceof S3Error) return error;
  // Bun adds advice for programmers.
  const reason = message.replace(/\.? For more information, pass .*/, "");
  return new Error(cause?.code === undefined ? reason : `${reason} (${cause.code})`);
}
