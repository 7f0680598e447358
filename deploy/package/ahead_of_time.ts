// Compiles Balsa to machine code with Bun, for `./compile.sh --with bun --aot`. It takes the source
// instead of the package's bundle, since the compiler uses the types.
// Usage: bun deploy/package/ahead_of_time.ts FILE [--for-tests]
import { Buffer } from "node:buffer";
import { readFileSync } from "node:fs";
import { join, resolve } from "node:path";
import process from "node:process";
import { buildConsole } from "../../console/build.ts";
import { unpackModule } from "../../src/base/wasm_module.ts";
import { constantsOf, EXTERNAL, ROOT, WORKERS } from "./sources.ts";

const BUN_VERSION_MIN = "1.5.0";
const IS_FOR_TESTS = process.argv[3] === "--for-tests";

if (Bun.semver.order(Bun.version, BUN_VERSION_MIN) < 0) {
  console.error(`--aot needs Bun ${BUN_VERSION_MIN} or newer, not ${Bun.version}: run npm install`);
  process.exit(1);
}

await buildConsole();
// A .env or bunfig.toml where the program starts is not meant for it.
const compile = {
  outfile: resolve(process.argv[2]),
  aot: true,
  autoloadDotenv: false,
  autoloadBunfig: false,
};
await Bun.build({
  entrypoints: [join(ROOT, "cli/main.ts"), ...WORKERS],
  root: ROOT,
  compile,
  external: [EXTERNAL],
  define: { BALSA_IS_AOT: "true", ...constantsOf(IS_FOR_TESTS) },
  plugins: [{
    name: "WebAssembly as machine code",
    setup: (build) => void build.onLoad({ filter: /_wasm\.json$/ }, inlineModule),
  }],
});

/** Bun compiles a module that it finds in the source as base64, and would interpret a packed one. */
function inlineModule({ path }: { readonly path: string }) {
  const base64 = Buffer.from(unpackModule(JSON.parse(readFileSync(path, "utf8")))).toString(
    "base64",
  );
  const module = `new WebAssembly.Module(Uint8Array.fromBase64("${base64}"))`;
  return { contents: `export default { compile: () => ${module} };`, loader: "js" as const };
}
