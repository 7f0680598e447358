import * as v from "valibot";
import { type Bytes, utf8Decode, utf8Encode } from "../../base/bytes.ts";
import { MEMBER_RESULTS, VERIFICATION_RESULTS } from "../../commands/server/verification.ts";
import { parseJson } from "../../transport/json.ts";

/** The name of all messages of a verification. */
export const VERIFY = "verify";
/** How often members report their progress, and the coordinator passes it on. */
export const REPORT_MS = 500;
/** A node that is silent for this long has left the verification. */
export const SILENCE_MS = 15_000;

const index = v.number();
const outcome = { result: v.picklist(MEMBER_RESULTS), percent: v.number(), detail: v.string() };
const ReportSchema = v.object({
  kind: v.literal("report"),
  index,
  ...outcome,
  /** Only with the result "ok". */
  digest: v.optional(v.number()),
});
const MessageSchema = v.variant("kind", [
  v.object({ kind: v.literal("begin"), index, bytesPerSecond: v.optional(v.number()) }),
  v.object({ kind: v.literal("request") }),
  ReportSchema,
  v.object({
    kind: v.literal("status"),
    verification: v.pipe(
      v.object({
        index,
        timeMs: v.number(),
        result: v.picklist(VERIFICATION_RESULTS),
        members: v.pipe(v.array(v.object({ id: v.number(), ...outcome })), v.readonly()),
      }),
      v.readonly(),
    ),
  }),
]);

/** What a member has found so far. */
export type Report = v.InferOutput<typeof ReportSchema>;
export type VerifyMessage = v.InferOutput<typeof MessageSchema>;

export function encodeMessage(message: VerifyMessage): Bytes[] {
  return [VERIFY, utf8Encode(JSON.stringify(message))];
}

/** Undefined if the arguments are not a message that this release knows. */
export function decodeMessage(args: readonly Bytes[]): VerifyMessage | undefined {
  return parseJson(MessageSchema, utf8Decode(args[1]));
}
