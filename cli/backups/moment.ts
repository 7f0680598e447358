import * as v from "valibot";
import { type GivenMoment, MOMENT_RULE, parseMoment } from "../../src/node/backups/given_moment.ts";
import type { ValueKind } from "../value_kinds.ts";

/** A restore point. */
export function moment(): ValueKind<GivenMoment> {
  return {
    placeholder: "TIME|INDEX",
    fromText: (value) => value.trim(),
    schema: v.pipe(
      v.string(MOMENT_RULE),
      v.transform((text) => parseMoment(text, Date.now())),
      v.custom<GivenMoment>((value) => value !== undefined, MOMENT_RULE),
    ),
  };
}
