// An old Node.js runs this file as a CommonJS script, because of the package.json in this folder,
// and can then print which version is needed. So the file has no types and no static imports, which
// an old Node.js cannot parse. It also has no top-level await, which Bun's bytecode does not
// support. The bytecode halves the start time.
void main();

async function main() {
  const { process } = globalThis;
  const { versions, features, argv } = process;
  const isNode = versions.bun === undefined && versions.deno === undefined;
  if (isNode && /\.ts$/.test(argv[1]) && !features.typescript) {
    console.error(
      `balsa: Node.js ${versions.node} is too old: the source of Balsa needs Node.js 26 or ` +
        'newer, Bun or Deno ("npm start" runs it on Bun)',
    );
    process.exit(1);
  }
  // Because of that package.json, a new Node.js detects the module type itself, and would print a
  // warning.
  process.emitWarning = new Proxy(process.emitWarning, {
    apply(emitWarning, self, args) {
      if (args[1]?.code !== "MODULE_TYPELESS_PACKAGE_JSON") Reflect.apply(emitWarning, self, args);
    },
  });
  if (isNode) {
    const exitCodeOnBun = (await import("./run_on_bun.ts")).runOnBun();
    if (exitCodeOnBun !== undefined) process.exit(await exitCodeOnBun);
  }
  // Check the version before loading modules that an old Node.js cannot parse.
  const { nodeVersionProblem } = await import("../src/runtime/node_version.ts");
  const problem = nodeVersionProblem(versions);
  if (problem !== undefined) {
    console.error(`balsa: ${problem}`);
    process.exit(1);
  }
  const { isServing, runCommandLine } = await import("./subcommands.ts");
  (await import("../src/runtime/start_settings.ts")).applyStartSettings(isServing(argv.slice(2)));
  (await import("../src/runtime/debugger.ts")).ignoreDebuggerSignal();
  // Exit even if something would keep the process alive.
  process.exit(await runCommandLine(argv.slice(2)));
}
