import type { Bytes } from "../../base/bytes.ts";
import { parseInt64 } from "../../base/int64.ts";
import { floatsOf, normOf } from "../../storage/vectors/encoding.ts";
import { DIMENSIONS_MAX } from "../../storage/vectors/kernels.ts";
import type { VectorSetHeader } from "../../storage/vectors/vector_set.ts";
import { CommandError, fail } from "../command_error.ts";
import { parseDouble } from "../numbers/double.ts";
import { type Arguments } from "../search/arguments.ts";
import { applyProjection } from "./quantize.ts";

export const VECTOR_SET = "vectorset";

/** The maximum number of multiplications in a projection. */
export const PROJECTION_SIZE_MAX = 2 ** 22;

/** Consumes an integer from `min` to `max`. Throws CommandError with Redis's text `error`. */
export function parseIntegerArg(args: Arguments, error: Bytes, min = 1, max = Infinity): number {
  const number = args.isEnd ? undefined : parseInt64(args.text(""));
  if (number === undefined || number < min || number > max) fail(error);
  return Number(number);
}

/** Consumes `FP32 blob` or `VALUES count value …`. Throws CommandError. */
export function parseVectorArg(args: Arguments): Float32Array {
  const error = "invalid vector specification";
  let vector: Float32Array | undefined;
  if (args.accept("VALUES")) {
    const length = parseIntegerArg(args, error, 1, DIMENSIONS_MAX);
    vector = Float32Array.from(
      { length },
      () => args.isEnd ? NaN : parseDouble(args.text("")) ?? NaN,
    );
  } else if (args.accept("FP32") && !args.isEnd) {
    const blob = args.text("");
    const isValid = blob.length % 4 === 0 && blob.length > 0 && blob.length <= 4 * DIMENSIONS_MAX;
    if (isValid) vector = floatsOf(blob);
  }
  if (vector === undefined || !Number.isFinite(normOf(vector))) fail(error);
  return vector;
}

export function lengthMismatch(
  vector: Float32Array,
  { dimensions }: VectorSetHeader,
): CommandError {
  return new CommandError(
    `Vector dimension mismatch - got ${vector.length} but set has ${dimensions}`,
  );
}

/** Checks the length of a client's vector, and projects it. Throws CommandError. */
export function fitToSet(vector: Float32Array, header: VectorSetHeader): Float32Array {
  const { dimensions, inputDimensions } = header;
  if (inputDimensions === 0 && vector.length !== dimensions) throw lengthMismatch(vector, header);
  if (inputDimensions !== 0 && vector.length !== inputDimensions) {
    fail(
      `Input dimension mismatch for projection - got ${vector.length} but projection expects ${inputDimensions}`,
    );
  }
  const result = applyProjection(vector, header);
  if (!Number.isFinite(normOf(result))) fail("invalid vector specification");
  return result;
}
