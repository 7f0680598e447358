import { readFileSync } from "node:fs";
import process from "node:process";
import { RUNTIME_NAME } from "../src/runtime/runtime.ts";
import { isBunExecutable } from "../src/runtime/self_command.ts";

/** A line that sets a variable which Balsa reads. */
const SETTING = /^\s*(?:export\s+)?((?:BALSA|AWS|REDISCLI)_\w+)\s*[=:](.*)$/gm;

/**
 * Returns a warning for each .env file in the working directory from which Bun has loaded settings.
 * Bun loads these files before a script runs, so only Bun's own flags can prevent it.
 */
export function envFileWarnings(): readonly string[] {
  if (RUNTIME_NAME !== "bun" || isBunExecutable()) return [];
  if (process.execArgv.some((flag) => /^--(no-)?env-file/.test(flag))) return [];
  const mode = ["production", "test"].find((each) => each === process.env.NODE_ENV) ??
    "development";
  return [".env", `.env.${mode}`, ".env.local", `.env.${mode}.local`].flatMap((file) => {
    const names = [...textOf(file).matchAll(SETTING)].filter(([, name, text]) => {
      const value = process.env[name];
      // A variable of the real environment wins over the file. `$` refers to another variable.
      return value !== undefined && (text.includes(value) || text.includes("$"));
    }).map(([, name]) => name);
    return names.length === 0 ? [] : [
      `Bun has loaded ${names.join(", ")} from ${file} in the working directory ` +
      "(bun --no-env-file prevents this, bun --env-file=FILE confirms it)",
    ];
  });
}

function textOf(path: string): string {
  try {
    return readFileSync(path, "utf8");
  } catch {
    // Bun has not read it either.
    return "";
  }
}
