import { Buffer } from "node:buffer";
import { HTTP_BODIES_MAX, HTTP_BODY_BYTES_PER_S_MIN } from "../../constants.ts";
import type { RequestBody } from "./protocol/request_body.ts";
import type { HttpCounts } from "./counts.ts";
import { HttpProblem } from "./types.ts";

export interface BodyLimits {
  /** Longer bodies are refused: by their declared length, or else when too much has arrived. */
  readonly bytesMax: number;
  /** The time limit for a body, plus one second for each HTTP_BODY_BYTES_PER_S_MIN bytes. */
  readonly timeoutMs: number;
}

/** Reads request bodies. The total size of all bodies being read is limited. */
export class BodyReader {
  readonly #limits: BodyLimits;
  readonly #totalBytesMax: number;
  readonly #counts: HttpCounts;
  /** The declared or received bytes of all bodies being read. */
  #bytesInProgress = 0;

  constructor(limits: BodyLimits, counts: HttpCounts) {
    this.#totalBytesMax = HTTP_BODIES_MAX * limits.bytesMax;
    this.#limits = limits;
    this.#counts = counts;
  }

  /**
   * Returns the whole body. An incomplete or too slow body gives an error, never a shorter value.
   */
  read(body: RequestBody): Buffer | HttpProblem | Promise<Buffer | HttpProblem> {
    const { length, whole } = body;
    const declared = length === "chunked" ? 0 : length;
    const { bytesMax } = this.#limits;
    if (declared > bytesMax) return tooLarge(bytesMax, String(declared));
    if (whole !== undefined) {
      this.#counts.bytesIn += whole.length;
      return whole;
    }
    if (this.#bytesInProgress + declared > this.#totalBytesMax) return TOO_MANY;
    return this.#receive(body, declared);
  }

  /** `declared` is 0 when the request does not declare its length. */
  #receive(body: RequestBody, declared: number): Promise<Buffer | HttpProblem> {
    const { promise, resolve } = Promise.withResolvers<Buffer | HttpProblem>();
    const startMs = performance.now();
    const pieces: Buffer[] = [];
    let bytes = 0;
    let held = declared;
    let isOver = false;
    this.#bytesInProgress += declared;
    const finish = (outcome: Buffer | HttpProblem) => {
      if (isOver) return;
      isOver = true;
      clearInterval(timer);
      pieces.length = 0;
      this.#bytesInProgress -= held;
      resolve(outcome);
    };
    const timer = setInterval(() => {
      const dueMs = this.#limits.timeoutMs + bytes * 1000 / HTTP_BODY_BYTES_PER_S_MIN;
      if (performance.now() - startMs > dueMs) finish(TOO_SLOW);
    }, Math.min(1000, this.#limits.timeoutMs));
    body.receive({
      take: (piece) => {
        if (isOver) return;
        bytes += piece.length;
        this.#counts.bytesIn += piece.length;
        pieces.push(piece);
        const more = Math.max(0, bytes - held);
        held += more;
        this.#bytesInProgress += more;
        const { bytesMax } = this.#limits;
        if (bytes > bytesMax) finish(tooLarge(bytesMax, `at least ${bytes}`));
        else if (this.#bytesInProgress > this.#totalBytesMax) finish(TOO_MANY);
      },
      end: (isComplete) => finish(isComplete ? Buffer.concat(pieces, bytes) : INCOMPLETE),
    });
    return promise;
  }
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
