// Builds the package and an executable, installs each in an empty folder, and uses them as people
// do: a SET over RESP and over HTTP, the library, and data of earlier releases.
// Usage: npm run release-check [-- --built | --executable FILE]
//   --built        checks dist/package and dist/balsa without building them again
//   --executable   checks only this file; needs no node_modules, and runs on macOS and Windows too
import { type ChildProcess, execFileSync, spawn, spawnSync } from "node:child_process";
import {
  chmodSync,
  copyFileSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { connect } from "node:net";
import { tmpdir } from "node:os";
import { delimiter, dirname, join } from "node:path";
import process from "node:process";
import { fileURLToPath } from "node:url";
import { parseArgs } from "node:util";
import { messageOf } from "../src/base/errors.ts";
import { RELEASES_BETWEEN } from "../test/released/table.ts";

const ROOT = fileURLToPath(new URL("..", import.meta.url).href);
const SCRATCH = mkdtempSync(join(tmpdir(), "balsa-release-"));
const READY = "balsa is ready to accept connections";
const READY_MS = 60_000;
const RESP_SET = "*3\r\n$3\r\nSET\r\n$5\r\nhello\r\n$5\r\nworld\r\n";

/** How a person starts it there: words before `serve`. */
interface Way {
  readonly name: string;
  readonly command: readonly string[];
  readonly cwd: string;
  /** The program that runs a script which imports the package; none for an executable. */
  readonly script?: readonly string[];
}

let failed = 0;
try {
  const { built, executable } = parseArgs({
    options: { built: { type: "boolean" }, executable: { type: "string" } },
  }).values;
  if (!built && executable === undefined) build();
  const installed = executable === undefined ? installPackage() : undefined;
  const ways = [
    ...(installed === undefined ? [] : packageWays(installed)),
    executableWay(executable ?? join(ROOT, "dist/balsa")),
  ];
  if (installed !== undefined) {
    await check("the package has the files that its pages link to", () => hasLinked(installed));
    await check("bunx balsa beside the Node.js on the PATH", () => runsWithBunx(installed));
  }
  for (const way of ways) await check(`${way.name}: SET over RESP and HTTP`, () => serves(way));
  for (const way of ways) {
    const { script, cwd } = way;
    if (script !== undefined) {
      await check(`${way.name}: import "balsa"`, () => imports(script, cwd));
      await check(`${way.name}: the library with faked timers`, () => imports(script, cwd, true));
      await check(`${way.name}: the examples of docs/library.md`, () => examples(script, cwd));
    }
  }
  const released = join(ROOT, "test/released");
  const archives = readdirSync(released).filter((name) => name.includes(".tar."));
  for (const name of archives.filter((each) => !each.includes("backup"))) {
    // Runtimes differ in their SQLite, so each opens the oldest and the newest data.
    if (RELEASES_BETWEEN.some(({ commit }) => name.startsWith(commit))) continue;
    for (const way of ways) {
      await check(`${way.name}: opens ${name}`, () => serves(way, join(released, name)));
    }
  }
} finally {
  rmSync(SCRATCH, { recursive: true, force: true, maxRetries: 10 });
}
console.log(failed === 0 ? "the release is good" : `${failed} checks failed`);
process.exit(failed === 0 ? 0 : 1);

async function check(name: string, run: () => void | Promise<void>): Promise<void> {
  try {
    await run();
    console.log(`ok      ${name}`);
  } catch (error) {
    failed++;
    console.log(`FAILED  ${name}: ${messageOf(error)}`);
  }
}

function build(): void {
  execFileSync("npm", ["run", "--silent", "build"], { cwd: ROOT, stdio: "inherit" });
  execFileSync(join(ROOT, "compile.sh"), ["--with", "bun"], { cwd: ROOT, stdio: "ignore" });
}

/** Packs the package, and installs it in an empty folder; returns that. */
function installPackage(): string {
  const folder = join(SCRATCH, "package");
  mkdirSync(folder);
  const pack = ["pack", "--silent", "--ignore-scripts", "--pack-destination", folder];
  const archive = execFileSync("npm", pack, { cwd: ROOT, encoding: "utf8" }).trim();
  writeFileSync(join(folder, "package.json"), '{"private":true}');
  const install = ["install", "--no-audit", "--no-fund", "--silent", `./${archive}`];
  execFileSync("npm", install, { cwd: folder, stdio: "inherit" });
  return folder;
}

function packageWays(cwd: string): Way[] {
  const bin = join(cwd, "node_modules/.bin/balsa");
  const tools = join(ROOT, "node_modules/.bin");
  const ways: Way[] = [
    { name: "Bun", command: [join(tools, "bun"), bin], script: [join(tools, "bun")], cwd },
  ];
  const deno = [join(tools, "deno"), "run", "-A"];
  ways.push({ name: "Deno", command: [...deno, bin], script: deno, cwd });
  const node = process.env.BALSA_NODE ?? "node";
  const version = spawnSync(node, ["--version"], { encoding: "utf8" }).stdout ?? "";
  if (Number.parseInt(version.slice(1)) >= 26) {
    ways.push({ name: `Node.js ${version.trim()}`, command: [node, bin], script: [node], cwd });
  } else {
    console.log(
      `skipped Node.js: ${node} is ${version.trim() || "not there"} (BALSA_NODE names one)`,
    );
  }
  return ways;
}

function hasLinked(cwd: string): void {
  const root = join(cwd, "node_modules/balsa");
  const pages = readdirSync(root, { recursive: true, encoding: "utf8" })
    .filter((path) => path.endsWith(".md"));
  const missing = pages.flatMap((page) =>
    [...readFileSync(join(root, page), "utf8").matchAll(/\]\(([^):#]+)[)#]/g)]
      .map(([, target]) => join(dirname(page), target))
  ).filter((path) => !existsSync(join(root, path)));
  if (missing.length > 0) throw new Error(`missing: ${missing.join(", ")}`);
}

/** The machine's own Node.js may be too old for Balsa. */
function runsWithBunx(cwd: string): void {
  const bun = join(ROOT, "node_modules/.bin/bun");
  const env = {
    ...environment(),
    PATH: process.env.PATH,
    npm_config_user_agent: undefined,
    npm_execpath: undefined,
  };
  writeFileSync(join(cwd, "one.aof"), RESP_SET);
  const args = ["x", "--no-install", "balsa", "import", "one.aof", "--data", "imported"];
  execFileSync(bun, args, { cwd, env, stdio: "pipe" });
}

/** Installs the given executable. */
function executableWay(given: string): Way {
  const cwd = join(SCRATCH, "executable");
  mkdirSync(cwd);
  const path = join(cwd, process.platform === "win32" ? "balsa.exe" : "balsa");
  copyFileSync(given, path);
  chmodSync(path, 0o755);
  return { name: "executable", command: [path], cwd };
}

/** Runs a server, on the data of an archive if one is given, and writes and reads. */
async function serves(way: Way, archive?: string): Promise<void> {
  const data = mkdtempSync(join(SCRATCH, "data-"));
  if (archive !== undefined) {
    // GNU tar reads the drive letter of a Windows path as a host.
    copyFileSync(archive, join(data, "archive"));
    execFileSync("tar", ["-xf", "archive"], { cwd: data });
  }
  const flags = ["--data", join(data, "node"), "--port", "0", "--http-port", "auto"];
  const [program, ...args] = [...way.command, "serve", ...flags];
  const child = spawn(program, args, { cwd: way.cwd, env: environment(), stdio: "pipe" });
  try {
    const output = await untilReady(child);
    const port = Number(/RESP on 127\.0\.0\.1:(\d+)/.exec(output)?.[1]);
    const reply = await ask(port, RESP_SET);
    if (reply !== "+OK\r\n") throw new Error(`SET answered ${JSON.stringify(reply)}`);
    const url = /HTTP on (\S+)/.exec(output)?.[1];
    const text = await (await fetch(`${url}/get/hello`)).text();
    if (text !== '{"result":"world"}') throw new Error(`GET answered ${text}`);
    // These need the workers and the files that are built into the program.
    const saved = await ask(port, "SAVE\r\n");
    if (saved !== "+OK\r\n") throw new Error(`SAVE answered ${JSON.stringify(saved)}`);
    const page = await (await fetch(`${url}/console`)).text();
    if (!page.includes("<html")) throw new Error(`the console answered ${page}`);
    if (archive === undefined) return;
    const size = await (await fetch(`${url}/dbsize`)).json() as { result: number };
    if (size.result < 2) throw new Error("the data are not there");
  } finally {
    const ended = new Promise((resolve) => child.once("exit", resolve));
    if (child.kill("SIGTERM")) await ended;
  }
}

/** A program beside the installed package. */
function imports(script: readonly string[], cwd: string, fakesTimers = false): void {
  const fake =
    "globalThis.setTimeout = globalThis.setInterval = globalThis.setImmediate = () => {};";
  const file = join(cwd, "program.mjs");
  writeFileSync(
    file,
    `import { startBalsa } from "balsa";
import { connect } from "node:net";
${fakesTimers ? fake : ""}
const balsa = await startBalsa();
const socket = connect(balsa.port, balsa.host);
socket.write("SET a b\\r\\n");
console.log(String(await new Promise((resolve) => socket.once("data", resolve))).trim());
socket.destroy();
await balsa.close();
`,
  );
  const [program, ...args] = [...script, file];
  const run = spawnSync(program, args, {
    cwd,
    env: environment(),
    encoding: "utf8",
    timeout: READY_MS,
  });
  if (run.status !== 0 || run.stdout !== "+OK\n") throw new Error(run.stdout + run.stderr);
}

/** Runs the programs and tests of the page as they are written, where the package is installed. */
function examples(script: readonly string[], cwd: string): void {
  const client = join(cwd, "node_modules/ioredis");
  if (!existsSync(client)) symlinkSync(join(ROOT, "node_modules/ioredis"), client);
  const [tool] = script;
  const page = readFileSync(join(ROOT, "docs/library.md"), "utf8");
  const blocks = [...page.matchAll(/^```ts\n(.*?)^```$/gms)].map(([, code]) => code);
  const ways: readonly (readonly [string, readonly string[]])[] = [
    ["await start", script],
    ['from "bun:test"', tool.endsWith("/bun") ? [tool, "test"] : []],
    ["Deno.test", tool.endsWith("/deno") ? [tool, "test", "-A"] : []],
  ];
  for (const [i, code] of blocks.entries()) {
    const runner = ways.findLast(([word]) => code.includes(word))?.[1] ?? [];
    if (runner.length === 0) continue;
    const file = join(cwd, `example_${i}.test.mjs`);
    writeFileSync(file, code);
    const [program, ...args] = [...runner, file];
    const run = spawnSync(program, args, { cwd, env: environment(), encoding: "utf8" });
    if (run.status !== 0) throw new Error(`${code}\n${run.stdout}${run.stderr}`);
  }
}

/** What the program says until it serves. */
function untilReady(child: ChildProcess): Promise<string> {
  return new Promise((resolve, reject) => {
    let output = "";
    const late = setTimeout(() => reject(new Error(`not ready in time: ${output}`)), READY_MS);
    const take = (text: string) => {
      output += text;
      if (!output.includes(READY)) return;
      clearTimeout(late);
      resolve(output);
    };
    child.stdout?.setEncoding("utf8").on("data", take);
    child.stderr?.setEncoding("utf8").on("data", take);
    child.once("error", reject);
    child.once("exit", (code) => reject(new Error(`ended with ${code}: ${output}`)));
  });
}

function ask(port: number, request: string): Promise<string> {
  return new Promise((resolve, reject) => {
    const socket = connect(port, "127.0.0.1", () => socket.write(request));
    socket.once("error", reject);
    socket.setEncoding("utf8").once("data", (reply) => {
      socket.destroy();
      resolve(String(reply));
    });
  });
}

/** Without Bun, Deno and settings of a server: nothing that is installed may need them. */
function environment(): Record<string, string | undefined> {
  const tools = join(ROOT, "node_modules/.bin");
  const path = (process.env.PATH ?? "").split(delimiter).filter((each) => each !== tools);
  const node = process.env.BALSA_NODE;
  if (node !== undefined) path.unshift(dirname(node));
  const entries = Object.entries(process.env).filter(([name]) => !name.startsWith("BALSA_"));
  return { ...Object.fromEntries(entries), PATH: path.join(delimiter) };
}
