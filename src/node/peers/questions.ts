import * as v from "valibot";
import { AddressSchema, CountSchema } from "../../transport/json.ts";
import { ProfileSchema } from "../second_cluster/rules.ts";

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
    address: AddressSchema,
    nonce: v.optional(v.pipe(v.string(), v.maxLength(64))),
    replica: v.optional(v.boolean()),
  }),
  v.strictObject({ kind: v.literal("add"), id: CountSchema, address: AddressSchema }),
  v.strictObject({ kind: v.literal("promote"), id: CountSchema, force }),
  v.strictObject({ kind: v.literal("remove"), id: CountSchema, force }),
  v.strictObject({ kind: v.literal("set_address"), id: CountSchema, address: AddressSchema }),
  v.strictObject({ kind: v.literal("transfer"), id: CountSchema }),
  v.strictObject({ kind: v.literal("prefer"), id: CountSchema }),
  v.strictObject({ kind: v.literal("holders"), id: CountSchema }),
  v.strictObject({ kind: v.literal("verify") }),
  // The remaining requests come from a member that is repairing itself (../repair/repair.ts).
  v.strictObject({
    kind: v.literal("state"),
    id: CountSchema,
    address: AddressSchema,
    after: CountSchema,
  }),
  v.strictObject({ kind: v.literal("majority"), id: CountSchema }),
  v.strictObject({
    kind: v.literal("lost"),
    id: CountSchema,
    from: CountSchema,
    to: CountSchema,
    folder: v.pipe(v.string(), v.maxLength(4096)),
  }),
]);

/** The leader's answer to a request. */
export const AnswerSchema = v.variant("ok", [
  v.looseObject({ ok: v.literal(true), id: CountSchema }),
  v.strictObject({ ok: v.literal(false), error: v.string() }),
]);
