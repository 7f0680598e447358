import type { Bytes } from "../../base/bytes.ts";
import { xxh3 } from "../../base/xxh3.ts";
import { optionName } from "../parse.ts";

const LATER_READ_OPTIONS: ReadonlySet<string> = new Set(["claim", "maxcount", "maxsize"]);

/** Whether XREAD or XREADGROUP has an option that the first release did not know. */
export function hasLaterOption(argv: readonly Bytes[]): boolean {
  for (let i = 1; i < argv.length; i++) {
    const name = optionName(argv[i]);
    if (name === "streams") return false;
    if (LATER_READ_OPTIONS.has(name)) return true;
    // Skip the option's operands.
    if (name === "group") i += 2;
    else if (name !== "noack") i++;
  }
  return false;
}

/** The digest of IDMPAUTO before version 5 of the state machine. */
export function legacyDigestOf(fieldsAndValues: readonly Bytes[]): Bytes {
  const pairs: Bytes[] = [];
  for (let i = 0; i < fieldsAndValues.length; i += 2) {
    const [field, value] = [fieldsAndValues[i], fieldsAndValues[i + 1]];
    pairs.push(`${field.length}:${field}${value.length}:${value}`);
  }
  const text = pairs.sort().join("");
  return [xxh3(text), xxh3(`${text}+`)].map((part) => part.toString(16).padStart(16, "0")).join("");
}
