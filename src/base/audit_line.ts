import { type Bytes, utf8Decode } from "./bytes.ts";
import type { LogFields, Logger } from "./log.ts";

const FIELD_BYTES_MAX = 256;

/** Writes a line of the category `audit`. String fields are Bytes. */
export function writeAuditLine(
  logger: Logger,
  level: "info" | "warn",
  event: string,
  fields: LogFields,
): void {
  const loggedFields: Record<string, LogFields[string]> = { category: "audit" };
  for (const [name, value] of Object.entries(fields)) {
    loggedFields[name] = typeof value === "string" ? truncate(value) : value;
  }
  (logger.audit ?? logger)[level](event, loggedFields);
}

function truncate(text: Bytes): string {
  return utf8Decode(text.slice(0, FIELD_BYTES_MAX)) + (text.length > FIELD_BYTES_MAX ? "…" : "");
}
