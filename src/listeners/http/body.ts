import { Buffer } from "node:buffer";
import { encodingOf } from "../../base/decode_text.ts";
import { HTTP_BODIES_MAX, HTTP_BODY_BYTES_PER_S_MIN } from "../../constants.ts";
import type { RequestBody } from "./protocol/request_body.ts";
import type { HttpCounts } from "./counts.ts";
import { HttpProblem } from "./types.ts";
import { JSON_ITEMS_MAX } from "./json.ts";
import type { MemoryBudget } from "../../server/memory/budget.ts";
import { BodyCharge } from "./body_charge.ts";

/** Shorter bodies count for their connection, in the account of clients. */
export const CHARGED_BYTES_MIN = 64 * 1024;
/** The memory of a parsed item besides its text. */
const ITEM_BYTES = 64;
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

/** The copies of a body while it is parsed. Decoded text may take two bytes for each. */
const COPIES = { value: 2, commands: 2, json: 4, utf16: 7 } as const;

/** What a body is: a plain value, commands in JSON, or any other JSON. */
export type BodyKind = "value" | "commands" | "json";

type Body = Buffer | HttpProblem;

/** Reads request bodies. Large ones wait for space in the account of requests. */
export class BodyReader {
  readonly #limits: BodyLimits;
  readonly #counts: HttpCounts;
  /** The declared or received bytes of all bodies being read. */
  #bytesInProgress = 0;

  constructor(limits: BodyLimits, counts: HttpCounts) {
    this.#limits = limits;
    this.#counts = counts;
  }

  /**
   * Returns the whole body. An incomplete or too slow body gives an error, never a shorter value.
   */
  read(body: RequestBody): Body | Promise<Body> {
    return this.atOnce(body) ?? this.use(body, "json", (whole) => whole);
  }

  /** Returns a short body that has arrived, or the error for a long one. Otherwise call `use`. */
  atOnce({ length, whole }: RequestBody): Body | undefined {
    const { bytesMax } = this.#limits;
    if (length !== "chunked" && length > bytesMax) return tooLarge(bytesMax, String(length));
    if (whole === undefined || whole.length >= CHARGED_BYTES_MIN) return undefined;
    this.#counts.bytesIn += whole.length;
    return whole;
  }

  /** Passes the body to `run`. It is charged with its parsed size until that has settled. */
  async use<T>(
    body: RequestBody,
    kind: BodyKind,
    run: (body: Body) => T | Promise<T>,
  ): Promise<T> {
    const declared = body.length === "chunked" ? 0 : body.length;
    const charge = new BodyCharge(this.#limits.budget, this.#limits.timeoutMs);
    // A waiting request would keep the buffers of its closed socket, which no account counts.
    body.abandoned?.then(() => charge.cancel());
    try {
      if (declared >= CHARGED_BYTES_MIN && !await charge.add(declared)) return await run(TOO_MANY);
      const whole = await this.#receive(body, declared, charge);
      const isLarge = !(whole instanceof HttpProblem) && whole.length >= CHARGED_BYTES_MIN;
      const fits = !isLarge || await charge.add(parsedBytes(whole, kind));
      return await run(fits ? whole : TOO_MANY);
    } finally {
      charge.release();
    }
  }

  /** `declared` is 0 when the request does not declare its length. */
  #receive(body: RequestBody, declared: number, charge: BodyCharge): Body | Promise<Body> {
    const { bytesMax, timeoutMs } = this.#limits;
    const totalBytesMax = HTTP_BODIES_MAX * bytesMax;
    if (this.#bytesInProgress + declared > totalBytesMax) return TOO_MANY;
    const { promise, resolve } = Promise.withResolvers<Body>();
    const startMs = performance.now();
    const pieces: Buffer[] = [];
    // Joining the pieces of a large body would take its memory twice.
    const whole = declared >= CHARGED_BYTES_MIN ? Buffer.allocUnsafeSlow(declared) : undefined;
    let bytes = 0;
    let held = declared;
    let isOver = false;
    this.#bytesInProgress += declared;
    const finish = (outcome: Body) => {
      if (isOver) return;
      isOver = true;
      clearInterval(timer);
      pieces.length = 0;
      this.#bytesInProgress -= held;
      resolve(outcome);
    };
    const timer = setInterval(() => {
      const dueMs = timeoutMs + bytes * 1000 / HTTP_BODY_BYTES_PER_S_MIN;
      if (performance.now() - startMs > dueMs) finish(TOO_SLOW);
    }, Math.min(1000, timeoutMs));
    let checkedBytes = 0;
    charge.onStalled = () => {
      if (bytes - checkedBytes < HTTP_BODY_BYTES_PER_S_MIN) finish(TOO_SLOW);
      checkedBytes = bytes;
    };
    body.receive({
      take: (piece) => {
        if (isOver) return;
        bytes += piece.length;
        this.#counts.bytesIn += piece.length;
        if (whole === undefined) pieces.push(piece);
        else whole.set(piece, bytes - piece.length);
        const more = Math.max(0, bytes - held);
        held += more;
        this.#bytesInProgress += more;
        if (bytes > bytesMax) finish(tooLarge(bytesMax, `at least ${bytes}`));
        else if (this.#bytesInProgress > totalBytesMax) finish(TOO_MANY);
        else if (more > 0 && bytes >= CHARGED_BYTES_MIN && !charge.reach(bytes)) finish(TOO_MANY);
      },
      end: (isComplete) =>
        finish(isComplete && !isOver ? whole ?? Buffer.concat(pieces, bytes) : INCOMPLETE),
    });
    return promise;
  }
}

function parsedBytes(body: Buffer, kind: BodyKind): number {
  if (kind === "value") return COPIES.value * body.length;
  const copies = COPIES[encodingOf(body) === "utf-8" ? kind : "utf16"];
  return copies * body.length + itemsOf(body) * ITEM_BYTES;
}

/** About how many items a JSON text has. An array or an object counts four more. */
function itemsOf(body: Buffer): number {
  let items = 0;
  for (let at = 0; at < body.length && items < 5 * JSON_ITEMS_MAX; at++) {
    if (body[at] === COMMA) items++;
    else if (body[at] === BRACKET || body[at] === BRACE) items += 4;
    else if (body[at] === QUOTE) at = closingQuote(body, at);
  }
  return items;
}

function closingQuote(body: Buffer, start: number): number {
  for (let at = start; (at = body.indexOf(QUOTE, at + 1)) >= 0;) {
    let before = at - 1;
    while (body[before] === BACKSLASH) before--;
    if ((at - before) % 2 === 1) return at;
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
const TOO_MANY = new HttpProblem(
  503,
  "BUSY Too many large request bodies are being received, try again",
);
