// Takes commands from the remedies of health problems, so that tests run what an operator reads.
import { expect } from "bun:test";
import type { Problem } from "../../src/commands/server/cluster_view.ts";
import { runBalsa } from "../cli/run_balsa.ts";
import { until } from "./harness.ts";

/** Waits until `balsa status` at a node reports a problem that mentions `about`. Returns its remedy. */
export async function remedyOf(
  node: { readonly port: number },
  code: string,
  about = "",
): Promise<string> {
  let found: Problem | undefined;
  await until(
    async () => {
      const { stdout } = await runBalsa(["status", "-p", `${node.port}`, "--json"]);
      const problems: Problem[] = JSON.parse(stdout || "{}").problems ?? [];
      found = problems.find((each) => each.code === code && each.message.includes(about));
      return found !== undefined;
    },
    code,
    60_000,
  );
  return found!.remedy;
}

/** The words of the command that begins with `start`, with its placeholders filled in. */
export function commandIn(
  remedy: string,
  start: string,
  values: Readonly<Record<string, string>> = {},
): string[] {
  const at = remedy.indexOf(start);
  if (at < 0) throw new Error(`no "${start}" in: ${remedy}`);
  const [line] = remedy.slice(at).split(/[,.](?: |$)| and | on | or /);
  const filled = line.replace(/\b[A-Z]+(:[A-Z]+)?\b/g, (word) => values[word] ?? word);
  return filled.replace(/^balsa /, "").split(" ");
}

/** Runs the `balsa` command of `commandIn` at a node, and expects success. Returns its output. */
export async function runAt(
  node: { readonly port: number },
  words: readonly string[],
): Promise<string> {
  const { code, stdout, stderr } = await runBalsa(words, { BALSA_PORT: `${node.port}` });
  expect(code, stdout + stderr).toBe(0);
  return stdout;
}
