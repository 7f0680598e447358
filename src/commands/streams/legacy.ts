import type { Bytes } from "../../base/bytes.ts";
import { xxh3 } from "../../base/xxh3.ts";
import { ErrorReply } from "../../resp/reply.ts";
import { SINCE, STATE_VERSION_FIRST, STATE_VERSION_NEWEST } from "../../state_versions.ts";
import { optionName } from "../parse.ts";
import { referencesOf } from "./references.ts";
import { parseAddOrTrim } from "./trim.ts";

const LATER_READ_OPTIONS: ReadonlySet<string> = new Set(["claim", "maxcount", "maxsize"]);

/** Whether XREAD or XREADGROUP has an option that the first release did not know. */
export function hasLaterOption(argv: readonly Bytes[]): boolean {
  for (let i = 1; i < argv.length; i++) {
    const name = optionName(argv[i]);
    if (LATER_READ_OPTIONS.has(name) || name === "streams") return name !== "streams";
    if (name === "group") i += 2;
    else if (name !== "noack") i++;
  }
  return false;
}

/** Returns the version of the state machine that a request of XADD or XTRIM needs. */
export function versionOfTrim(isAdd: boolean): (argv: readonly Bytes[]) => number {
  return (argv) => {
    // Most requests have no such option, so check for one before parsing the request a second time.
    if (!argv.some((word) => word.length <= 8 && isLaterTrimOption(optionName(word)))) {
      return STATE_VERSION_FIRST;
    }
    const options = parseAddOrTrim(argv, isAdd, STATE_VERSION_NEWEST);
    if (options instanceof ErrorReply) return STATE_VERSION_FIRST;
    return options.references === undefined && options.produced === undefined
      ? STATE_VERSION_FIRST
      : SINCE.redis8Commands;
  };
}

function isLaterTrimOption(name: string): boolean {
  return name === "idmp" || name === "idmpauto" || referencesOf(name) !== undefined;
}

/** The digest of IDMPAUTO before version 5 of the state machine. */
export function legacyDigestOf(words: readonly Bytes[]): Bytes {
  const pairs: Bytes[] = [];
  for (let i = 0; i < words.length; i += 2) {
    pairs.push(`${words[i].length}:${words[i]}${words[i + 1].length}:${words[i + 1]}`);
  }
  const text = pairs.sort().join("");
  return [xxh3(text), xxh3(`${text}+`)].map((part) => part.toString(16).padStart(16, "0")).join("");
}
