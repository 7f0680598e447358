import * as v from "valibot";
import { ProfileSchema } from "../second_cluster/rules.ts";

const id = v.pipe(v.number(), v.safeInteger(), v.minValue(0));
const address = v.pipe(v.string(), v.maxLength(300));
const force = v.optional(v.boolean());

/** The requests that one node may send to another. */
export const RequestSchema = v.variant("kind", [
  // Whether the receiver belongs to a cluster (founding.ts).
  v.strictObject({ kind: v.literal("standing") }),
  // The addresses of the members that the receiver is connected to (search.ts).
  v.strictObject({ kind: v.literal("whereabouts") }),
  // Whether the sender's and the receiver's clusters were meant to be one (../second_cluster/).
  v.strictObject({ kind: v.literal("compare"), profile: ProfileSchema }),
  v.strictObject({
    kind: v.literal("join"),
    address,
    nonce: v.optional(v.pipe(v.string(), v.maxLength(64))),
    replica: v.optional(v.boolean()),
  }),
  v.strictObject({ kind: v.literal("add"), id, address }),
  v.strictObject({ kind: v.literal("promote"), id, force }),
  v.strictObject({ kind: v.literal("remove"), id, force }),
  v.strictObject({ kind: v.literal("set_address"), id, address }),
  v.strictObject({ kind: v.literal("transfer"), id }),
  v.strictObject({ kind: v.literal("prefer"), id }),
  v.strictObject({ kind: v.literal("holders"), id }),
  v.strictObject({ kind: v.literal("verify") }),
  // The remaining requests come from a member that is repairing itself (../repair/repair.ts).
  v.strictObject({ kind: v.literal("state"), id, address, after: id }),
  v.strictObject({ kind: v.literal("majority"), id }),
  v.strictObject({
    kind: v.literal("lost"),
    id,
    from: id,
    to: id,
    folder: v.pipe(v.string(), v.maxLength(4096)),
  }),
]);

/** The leader's answer to a request. */
export const AnswerSchema = v.variant("ok", [
  v.looseObject({ ok: v.literal(true), id }),
  v.strictObject({ ok: v.literal(false), error: v.string() }),
]);
