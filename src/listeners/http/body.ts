import { Buffer } from "node:buffer";
import { growBuffer } from "../../base/bytes.ts";
import { encodingOf } from "../../base/decode_text.ts";
import { HTTP_BODY_BYTES_PER_S_MIN, QUEUED_INPUT_BYTES } from "../../constants.ts";
import type { HttpCounts } from "../../server/metrics/metrics.ts";
import type { BodyReceiver, RequestBody } from "./protocol/request_body.ts";
import { HttpProblem } from "./types.ts";
import { JSON_ITEMS_MAX } from "./json.ts";
import type { MemoryBudget } from "../../server/memory/budget.ts";
import { LEVEL } from "../../server/memory/gauge.ts";
import type { Holder } from "../../server/memory/byte_queue.ts";
import { NO_MEMORY_IN_TIME } from "../../server/errors.ts";

/** The memory of a parsed item besides its text. */
const ITEM_BYTES = 64;
/** An array or an object takes the memory of this many items, besides being an item itself. */
const CONTAINER_ITEMS = 4;
/** The estimate stops here, because the parser refuses more than JSON_ITEMS_MAX items. */
const ESTIMATED_ITEMS_MAX = (1 + CONTAINER_ITEMS) * JSON_ITEMS_MAX;
const COMMA = 0x2c;
const BRACKET = 0x5b;
const BRACE = 0x7b;
const QUOTE = 0x22;
const BACKSLASH = 0x5c;

export interface BodyLimits {
  /** Longer bodies are refused: by their declared length, or else when too much has arrived. */
  readonly bytesMax: number;
  /** The time limit for a body, plus one second for each HTTP_BODY_BYTES_PER_S_MIN bytes. */
  readonly timeoutMs: number;
  readonly budget: MemoryBudget;
}

/**
 * How many times its size a body needs in memory while it is parsed, by its `BodyKind`. `utf16` is
 * for JSON in any other encoding than UTF-8. Decoded text may need two bytes per input byte.
 */
const MEMORY_FACTORS = { value: 2, commands: 2, json: 4, utf16: 7 } as const;

/** What a body is: a plain value, commands in JSON, or any other JSON. */
export type BodyKind = "value" | "commands" | "json";

/** Called with all bytes so far, and the number of those that it has been shown before. */
export type BodyProgress = (received: Buffer, beforeBytes: number) => void;

type Body = Buffer | HttpProblem;

/** Reads request bodies. Large bodies wait for space in the memory account for requests. */
export class BodyReader {
  readonly #limits: BodyLimits;
  readonly #counts: HttpCounts;

  constructor(limits: BodyLimits, counts: HttpCounts) {
    this.#limits = limits;
    this.#counts = counts;
  }

  /**
   * Returns the whole body. An incomplete or too slow body gives an error, never a shorter value.
   */
  read(body: RequestBody): Body | Promise<Body> {
    return this.readIfArrived(body) ?? this.use(body, "json", (whole) => whole);
  }

  /**
   * Returns a short body that has already arrived, or the error for one that is too long. If the
   * result is undefined, call `use`.
   */
  readIfArrived({ length, whole }: RequestBody): Body | undefined {
    const { bytesMax } = this.#limits;
    if (length !== "chunked" && length > bytesMax) return tooLarge(bytesMax, String(length));
    if (whole === undefined || whole.length >= QUEUED_INPUT_BYTES) return undefined;
    this.#counts.bytesIn += whole.length;
    return whole;
  }

  /**
   * Passes the body to `run`. The body's parsed size is charged to the budget until `run` settles.
   */
  async use<T>(
    body: RequestBody,
    kind: BodyKind,
    run: (body: Body) => T | Promise<T>,
    onProgress?: BodyProgress,
  ): Promise<T> {
    const declared = body.length === "chunked" ? 0 : body.length;
    const { budget, timeoutMs } = this.#limits;
    // The body's place in the memory budget's queue of arriving requests.
    const holder: Holder = { timeoutMs };
    // Waits until the queue admits the bytes, then checks that the process has the memory.
    const reserve = async (bytes: number) =>
      await budget.arriving.grow(holder, bytes) && budget.receives(bytes, LEVEL.ceiling);
    // Stop waiting if the socket closes. The request would retain the socket's buffers, which no
    // memory account counts.
    body.abandoned?.then(() => holder.proceed?.(/* hasSpace */ false));
    try {
      if (declared >= QUEUED_INPUT_BYTES && !await reserve(declared)) return await run(NO_MEMORY);
      const whole = await this.#receive(body, declared, holder, onProgress);
      const isLarge = !(whole instanceof HttpProblem) && whole.length >= QUEUED_INPUT_BYTES;
      const fits = !isLarge || await reserve(parsedBytes(whole, kind));
      return await run(fits ? whole : NO_MEMORY);
    } finally {
      budget.arriving.release(holder);
    }
  }

  /**
   * Collects a body within the limits of size, time and memory. `declared` is 0 when the
   * request does not declare its length.
   */
  #receive(
    body: RequestBody,
    declared: number,
    holder: Holder,
    onProgress?: BodyProgress,
  ): Promise<Body> {
    const { bytesMax, timeoutMs, budget } = this.#limits;
    const { arriving } = budget;
    const { promise, resolve } = Promise.withResolvers<Body>();
    let startMs = performance.now();
    // Preallocate a large body, because growing its buffer would need twice the memory.
    const isLarge = declared >= QUEUED_INPUT_BYTES;
    let buffer: Buffer | undefined = isLarge ? Buffer.allocUnsafeSlow(declared) : undefined;
    let bytes = 0;
    let isOver = false;
    const finish = (outcome: Body) => {
      if (isOver) return;
      isOver = true;
      clearInterval(timer);
      buffer = undefined;
      resolve(outcome);
    };
    const timer = setInterval(() => {
      if (arriving.isWaiting(holder)) startMs = performance.now();
      const allowedMs = timeoutMs + bytes * 1000 / HTTP_BODY_BYTES_PER_S_MIN;
      if (performance.now() - startMs > allowedMs) finish(TOO_SLOW);
    }, Math.min(1000, timeoutMs));
    holder.movedBytes = () => isOver ? undefined : bytes;
    // The memory queue calls this when a wait ends. `receive` resumes a body that `take` has paused.
    holder.proceed = (hasSpace) => {
      if (!hasSpace) finish(NO_MEMORY);
      else if (body.pause !== undefined) body.receive(receiver);
    };
    const receiver: BodyReceiver = {
      take: (chunk) => {
        if (isOver) return;
        const used = bytes;
        bytes += chunk.length;
        this.#counts.bytesIn += chunk.length;
        if (bytes > bytesMax) return finish(tooLarge(bytesMax, `at least ${bytes}`));
        // Copy each chunk, because a kept chunk costs an object and the socket's whole buffer,
        // however short it is.
        buffer = growBuffer(buffer, used, bytes, declared || bytesMax);
        buffer.set(chunk, used);
        onProgress?.(buffer.subarray(0, bytes), used);
        if (Math.max(bytes, declared) < QUEUED_INPUT_BYTES) return;
        // Only a chunked body exceeds `declared`. Its buffer is copied whenever it grows.
        if (bytes > declared && !budget.receives(2 * chunk.length, LEVEL.last)) finish(NO_MEMORY);
        else if (!arriving.hold(holder, bytes, Math.max(bytes, declared))) body.pause?.();
      },
      end: (isComplete) =>
        finish(isComplete ? buffer?.subarray(0, bytes) ?? Buffer.alloc(0) : INCOMPLETE),
    };
    if (isLarge) arriving.hold(holder, 0, declared);
    body.receive(receiver);
    return promise;
  }
}

/** Estimates the memory that parsing a body needs. */
function parsedBytes(body: Buffer, kind: BodyKind): number {
  if (kind === "value") return MEMORY_FACTORS.value * body.length;
  const factor = MEMORY_FACTORS[encodingOf(body) === "utf-8" ? kind : "utf16"];
  return factor * body.length + estimateItems(body) * ITEM_BYTES;
}

/** Estimates the memory of a parsed JSON text, as a number of items. */
function estimateItems(body: Buffer): number {
  let items = 0;
  for (let at = 0; at < body.length && items < ESTIMATED_ITEMS_MAX; at++) {
    if (body[at] === COMMA) items++;
    else if (body[at] === BRACKET || body[at] === BRACE) items += CONTAINER_ITEMS;
    else if (body[at] === QUOTE) at = closingQuote(body, at);
  }
  return items;
}

/** The offset of the next quote after `start` that no backslash escapes, or the body's length. */
function closingQuote(body: Buffer, start: number): number {
  for (let at = start; (at = body.indexOf(QUOTE, at + 1)) >= 0;) {
    let before = at - 1;
    while (body[before] === BACKSLASH) before--;
    const backslashCount = at - before - 1;
    if (backslashCount % 2 === 0) return at;
  }
  return body.length;
}

function tooLarge(bytesMax: number, actual: string): HttpProblem {
  return new HttpProblem(
    413,
    `ERR max request size exceeded. Limit: ${bytesMax} bytes, Actual: ${actual} bytes.`,
  );
}

const INCOMPLETE = new HttpProblem(400, "ERR the request body is cut short or malformed");
const TOO_SLOW = new HttpProblem(408, "ERR the request body came too slowly");
const NO_MEMORY = new HttpProblem(503, NO_MEMORY_IN_TIME.text);
