const NODE_MAJOR_MIN = 26;

/** Returns why Balsa cannot run here; undefined if it can. Takes `process.versions`. */
export function nodeVersionProblem(
  versions: Readonly<Record<string, string | undefined>>,
): string | undefined {
  const { bun, deno, node = "" } = versions;
  if (bun !== undefined || deno !== undefined) return undefined;
  if (Number.parseInt(node) >= NODE_MAJOR_MIN) return undefined;
  return `Node.js ${node} is too old: Balsa needs Node.js ${NODE_MAJOR_MIN} or newer, Bun or Deno`;
}
