import { readFileSync } from "node:fs";
import { decodeSettings, encodingOf } from "../src/base/decode_text.ts";
import { messageOf } from "../src/base/errors.ts";
import { UsageError } from "./usage_error.ts";

/** A file that should hold one secret. */
export interface SecretFile {
  /** The file's text, without a byte order mark or surrounding white space. */
  readonly secret: string;
  /** The text as a shell or an application reads it: only trailing newlines are removed. */
  readonly verbatim: string;
  /** Why the file is not one line of text, with the remedy. */
  readonly problem?: string;
}

/** Reads the file that a variable names. Throws UsageError if that fails. */
export function readSecretFile(variable: string, path: string): SecretFile {
  let verbatim: string | undefined;
  try {
    const bytes = readFileSync(path);
    if (encodingOf(bytes) === "utf-8") verbatim = bytes.toString().replace(/[\r\n]+$/, "");
    const secret = decodeSettings(bytes).trim();
    const file = { secret, verbatim: verbatim ?? secret };
    if (/^[^\r\n]+$/.test(secret)) return file;
    const defect = secret === "" ? "is empty" : "has several lines";
    return { ...file, problem: `${variable}: ${path} ${defect}: it must hold the secret alone` };
  } catch (error) {
    const problem = `${variable}: ${messageOf(error)}`;
    if (verbatim === undefined) throw new UsageError(problem);
    return { secret: verbatim, verbatim, problem };
  }
}

/** The secret in the file that a variable names. Throws UsageError for any problem. */
export function readSecret(variable: string, path: string): string {
  const { secret, problem } = readSecretFile(variable, path);
  if (problem !== undefined) throw new UsageError(problem);
  return secret;
}
