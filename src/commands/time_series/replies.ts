import type { Bytes } from "../../base/bytes.ts";
import { ByProtocolReply, DoubleReply, MapReply, type Reply, Status } from "../../resp/reply.ts";
import { formatShortDouble } from "../numbers/double.ts";
import type { Task } from "../search/task.ts";
import type { Sample } from "./bucket.ts";
import type { Rows } from "./range.ts";
import type { QueryContext } from "./reading.ts";

export type Protocol = 2 | 3;

/** RESP2 has values in the notation of RedisTimeSeries, such as 1.5, 5E-1 and 1E16. */
function valueReply(value: number, protocol: Protocol): Reply {
  if (protocol === 3) {
    return new DoubleReply(Number.isNaN(value) ? "nan" : formatShortDouble(value));
  }
  const abs = Math.abs(value);
  if (abs === 0) return new Status(Object.is(value, -0) ? "-0" : "0");
  if (!Number.isFinite(value) || (abs >= 1 && abs < 2 ** 52)) return new Status(String(value));
  const [digits, power] = abs.toExponential().split("e");
  // No exponent is needed if the digits, without the first one and the point, fill all places.
  const isWhole = abs > 1 && digits.length - 2 === Number(power);
  return new Status(isWhole ? String(value) : value.toExponential().replace(/e\+?/, "E"));
}

export function sampleReply(sample: Sample | undefined, protocol: Protocol): Reply {
  return sample === undefined ? [] : [sample.time, valueReply(sample.value, protocol)];
}

export function* rowsReply(context: QueryContext, rows: Rows, protocol: Protocol): Task<Reply> {
  const { times, values, width } = rows;
  const replies: Reply[] = [];
  for (let at = 0; at < times.length; at++) {
    const row: Reply[] = [times[at], valueReply(values[at * width], protocol)];
    for (let next = 1; next < width; next++) {
      row.push(valueReply(values[at * width + next], protocol));
    }
    replies.push(row);
    if (context.shouldYield()) yield;
  }
  return replies;
}

export function labelsReply(
  labels: readonly (readonly [Bytes, Bytes | null])[],
  protocol: Protocol,
): Reply {
  return protocol === 2 ? labels : new MapReply(labels);
}

/** The reply in the protocol of the client, or in both if that is not known. */
export function* inProtocol(
  { protocol }: QueryContext,
  build: (protocol: Protocol) => Task<Reply>,
): Task<Reply> {
  if (protocol !== undefined) return yield* build(protocol);
  return new ByProtocolReply(yield* build(2), yield* build(3));
}

export function inBothProtocols(build: (protocol: Protocol) => Reply): Reply {
  return new ByProtocolReply(build(2), build(3));
}
