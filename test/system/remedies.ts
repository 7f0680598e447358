// Takes commands from the remedies of health problems, so that tests run what an operator reads.
import type { Problem } from "../../src/commands/server/cluster_view.ts";
import { runBalsa } from "../cli/run_balsa.ts";
import { until } from "./harness.ts";

/** Waits until `balsa status` at a node reports a problem. Returns its remedy. */
export async function remedyOf(node: { readonly port: number }, code: string): Promise<string> {
  let found: Problem | undefined;
  await until(
    async () => {
      const { stdout } = await runBalsa(["status", "-p", `${node.port}`, "--json"]);
      const problems: Problem[] = JSON.parse(stdout || "{}").problems ?? [];
      found = problems.find((each) => each.code === code);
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
  const [line] = remedy.slice(at).split(/[,.](?: |$)| and | on /);
  const filled = line.replace(/\b[A-Z]+(:[A-Z]+)?\b/g, (word) => values[word] ?? word);
  return filled.replace(/^balsa /, "").split(" ");
}
