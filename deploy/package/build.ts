// Makes dist/package/, what the npm package runs: JavaScript for Node.js, Deno and Bun with the
// libraries that it uses in it, and the types of `import … from "balsa"`.
// Usage: bun deploy/package/build.ts [DIRECTORY [--for-tests]]
import { chmodSync, cpSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import process from "node:process";
import { buildConsole } from "../../console/build.ts";
import { constantsOf, EXTERNAL, ROOT, WORKERS } from "./sources.ts";

const OUT = resolve(process.argv[2] ?? join(ROOT, "dist/package"));
const IS_FOR_TESTS = process.argv[3] === "--for-tests";

rmSync(OUT, { recursive: true, force: true });
const ofConsole = await buildConsole();
const ofProgram = await bundle();
writeTypes();
writeLicenses(packagesOf([...ofConsole.inputs, ...ofProgram]));

/** Returns the source files that went in. */
async function bundle(): Promise<readonly string[]> {
  const result = await Bun.build({
    entrypoints: [
      join(ROOT, "cli/main.ts"),
      join(ROOT, "cli/library/index.ts"),
      join(ROOT, "cli/library/node_worker.ts"),
      ...WORKERS,
    ],
    outdir: OUT,
    target: "node",
    splitting: true,
    minify: { whitespace: true, syntax: true },
    naming: { entry: "[name].[ext]", chunk: "[name]-[hash].[ext]" },
    external: [EXTERNAL, "bun:*"],
    define: constantsOf(IS_FOR_TESTS),
    metafile: true,
    plugins: [{
      name: "json as text",
      setup: (build) => void build.onLoad({ filter: /\.json$/ }, readJson),
    }],
  });
  if (!result.success) throw new AggregateError(result.logs, "The bundle cannot be made");
  // The source begins with the runtime of development.
  const main = join(OUT, "main.js");
  const code = readFileSync(main, "utf8").replace(/^#!.*\n/, "");
  rmSync(main);
  writeFileSync(join(OUT, "balsa.js"), `#!/usr/bin/env node\n${code}`);
  chmodSync(join(OUT, "balsa.js"), 0o755);
  return Object.keys(result.metafile?.inputs ?? {});
}

/** The folders of the packages that these files belong to. */
function packagesOf(files: readonly string[]): readonly string[] {
  const folders = files.flatMap((path) =>
    /^.*node_modules\/(?:@[^/]+\/)?[^/]+/.exec(resolve(path)) ?? []
  );
  return [...new Set(folders)].sort();
}

/** Bun makes a variable of each key, and a module may have none that is called "eval". */
function readJson({ path }: { readonly path: string }) {
  const json = JSON.stringify(JSON.parse(readFileSync(path, "utf8")));
  return { contents: `export default JSON.parse(${JSON.stringify(json)});`, loader: "js" as const };
}

/** The public types stand alone in one file; functions are named by their types there. */
function writeTypes(): void {
  cpSync(join(ROOT, "cli/library/types.ts"), join(OUT, "types.d.ts"));
  writeFileSync(
    join(OUT, "index.d.ts"),
    `/// <reference lib="esnext.disposable" />
import type { StartBalsa, StartCluster } from "./types.js";
export type * from "./types.js";
export declare const startBalsa: StartBalsa;
export declare const startCluster: StartCluster;
`,
  );
}

/** What is bundled keeps its license beside it. */
function writeLicenses(packages: readonly string[]): void {
  const texts = [readFileSync(join(ROOT, "src/scripting/wasm/LICENSES"), "utf8")];
  for (const folder of packages) {
    const manifest = JSON.parse(readFileSync(join(folder, "package.json"), "utf8"));
    const file = readdirSync(folder).find((name) => /^licen[cs]e/i.test(name));
    const text = file === undefined ? manifest.license : readFileSync(join(folder, file), "utf8");
    texts.push(`${manifest.name} ${manifest.version}\n\n${text.trim()}\n`);
  }
  writeFileSync(join(OUT, "LICENSES"), texts.join(`\n${"-".repeat(80)}\n\n`));
}
