import { messageOf } from "../src/base/errors.ts";
import { readTextFile } from "../src/runtime/text_file.ts";
import { UsageError } from "./usage_error.ts";

/** The only line of the file that a variable names, without blanks around it. Throws UsageError. */
export function readSecret(variable: string, path: string): string {
  let secret: string;
  try {
    secret = readTextFile(path).trim();
  } catch (error) {
    throw new UsageError(`${variable}: ${messageOf(error)}`);
  }
  if (secret !== "" && !secret.includes("\n")) return secret;
  const problem = secret === "" ? "is empty" : "has several lines";
  throw new UsageError(`${variable}: ${path} ${problem}: it must hold the secret alone`);
}
