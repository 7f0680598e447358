/** The Node-API that better-sqlite3 needs: an older one ends the process. Node.js 22.14 has it. */
const NODE_API_MIN = 10;

/** Returns why Balsa cannot run here; undefined if it can. Takes `process.versions`. */
export function nodeVersionProblem(
  versions: Readonly<Record<string, string | undefined>>,
): string | undefined {
  if (versions.bun !== undefined || versions.deno !== undefined) return undefined;
  if (Number(versions.napi) >= NODE_API_MIN) return undefined;
  // It names the versions that need nothing more, so that no second refusal follows.
  return `Node.js ${versions.node} is too old: Balsa needs Node.js 22.23, 24.15 or newer, Bun or ` +
    "Deno (from 22.14 on, Node.js also works with the package better-sqlite3)";
}
