/** The commands on expiries of fields before version 6: the syntax and errors of Redis 8.0. */

import type { Bytes } from "../../base/bytes.ts";
import { ErrorReply, type Reply } from "../../resp/reply.ts";
import type { DataContext } from "../data_context.ts";
import type { DataRun } from "../define.ts";
import { EXPIRY_UNITS } from "../keys/expiry_time.ts";
import { optionName, parseOffset } from "../parse.ts";
import {
  CONDITIONS,
  FIELDS_ABOVE_ZERO,
  FIELDS_MISMATCH,
  FIELDS_POSITIVE,
  MISSING_FIELDS,
  NO_FIELDS,
  parseFields,
  REPEATED_FIELDS,
  unknownArgument,
  WRONG_ARGUMENT_COUNT,
} from "./expire.ts";
import { BAD_COUNT, MISSING_TIME, parseOptions } from "./get_and_expire.ts";

/** HEXPIRE and its other units: a condition had to precede the fields. */
export function legacyHexpire(context: DataContext, argv: readonly Bytes[], run: DataRun): Reply {
  const fieldsAt = CONDITIONS.has(optionName(argv[3])) ? 4 : 3;
  const fields = parseFields(argv, fieldsAt, FIELDS_ABOVE_ZERO);
  if (!(fields instanceof ErrorReply)) return run(context, argv);
  // Errors of the key and the time come first. Without fields, nothing changes.
  const error = run(context, argv.slice(0, 3));
  return error === MISSING_FIELDS ? fields : error;
}

/** HGETEX checks the type of its key before its options. */
export function legacyHgetex(context: DataContext, argv: readonly Bytes[], run: DataRun): Reply {
  const error = optionsError(context, argv, /* isSetEx */ false);
  if (error === undefined) return run(context, argv);
  const hash = context.read(argv[1], "hash");
  return hash instanceof ErrorReply ? hash : error;
}

/** HSETEX had no NX and XX. */
export function legacyHsetex(context: DataContext, argv: readonly Bytes[], run: DataRun): Reply {
  return optionsError(context, argv, /* isSetEx */ true) ?? run(context, argv);
}

/** The first error of HGETEX or HSETEX, if the request has a syntax error. */
function optionsError(
  context: DataContext,
  argv: readonly Bytes[],
  isSetEx: boolean,
): ErrorReply | undefined {
  const found = syntaxError(argv, isSetEx);
  if (found === undefined) return undefined;
  // Earlier arguments may have an invalid time or conflicting options, whose error comes first.
  const earlier = parseOptions(
    context,
    argv.slice(0, found.at),
    isSetEx ? "hsetex" : "hgetex",
    isSetEx,
  );
  const hasEarlierError = earlier instanceof ErrorReply && earlier !== MISSING_FIELDS &&
    earlier !== MISSING_TIME;
  return hasEarlierError ? earlier : found.error;
}

/** The first argument that is unknown, misplaced or missing, and its error. */
function syntaxError(
  argv: readonly Bytes[],
  isSetEx: boolean,
): { readonly at: number; readonly error: ErrorReply } | undefined {
  const flags = isSetEx ? ["keepttl", "fnx", "fxx"] : ["persist"];
  const mismatch = isSetEx ? WRONG_ARGUMENT_COUNT : FIELDS_MISMATCH;
  let hasFields = false;
  for (let at = 2; at < argv.length; at++) {
    const name = optionName(argv[at]);
    if (EXPIRY_UNITS.has(name)) {
      if (++at === argv.length) return { at, error: WRONG_ARGUMENT_COUNT };
    } else if (name === "fields") {
      if (hasFields) return { at, error: REPEATED_FIELDS };
      const count = parseOffset(argv[at + 1] ?? "") ?? 0;
      if (count < 1) return { at, error: isSetEx ? BAD_COUNT : FIELDS_POSITIVE };
      const last = at + 1 + count * (isSetEx ? 2 : 1);
      if (last >= argv.length) return { at, error: mismatch };
      hasFields = true;
      at = last;
    } else if (!flags.includes(name)) {
      if (hasFields) return { at, error: mismatch };
      return { at, error: isSetEx ? unknownArgument(argv[at]) : NO_FIELDS };
    }
  }
  return hasFields ? undefined : { at: argv.length, error: isSetEx ? MISSING_FIELDS : NO_FIELDS };
}
