import { describe, expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { dirname, join, normalize } from "node:path/posix";
import { fileURLToPath } from "node:url";
import { SINCE } from "../src/state_versions.ts";
import { commandList, keptList, MAKE_AGAIN } from "./compat/command_list.ts";
import { repositoryFiles } from "./repository.ts";

const ROOT = fileURLToPath(new URL("..", import.meta.url).href);

/** The files of the repository, including new ones that are not committed yet. */
const FILES = repositoryFiles();
const SOURCES = FILES.filter((path) => path.endsWith(".ts"));
/** The files of the program. */
const PROGRAM = SOURCES.filter((path) => /^(src|cli)\//.test(path));

function read(path: string): string {
  return readFileSync(join(ROOT, path), "utf8");
}

/** Returns a line without its comment and the contents of strings. */
function codeOf(line: string): string {
  return line
    .replace(/^\s*(\/\*\*?|\*).*$/, "")
    .replace(/"(?:[^"\\]|\\.)*"|'(?:[^'\\]|\\.)*'/g, '""')
    .replace(/(^|\s)\/\/.*$/, "");
}

/** Returns `path:number: line` for each line of code that matches. */
function linesThat(paths: readonly string[], pattern: RegExp, whole = false): string[] {
  return paths.flatMap((path) =>
    read(path).split("\n").flatMap((line, i) =>
      pattern.test(whole ? line : codeOf(line)) ? [`${path}:${i + 1}: ${line.trim()}`] : []
    )
  );
}

/**
 * The layers that each layer may import, from the bottom up. A layer is a folder
 * of src/, a file directly in src/, or cli.
 */
const MAY_IMPORT: Readonly<Record<string, readonly string[]>> = {
  base: [],
  constants: ["base"],
  state_versions: [],
  runtime: ["base"],
  sockets: ["base", "runtime"],
  resp: ["base", "constants"],
  raft: ["base", "constants"],
  storage: ["base", "constants", "state_versions", "raft", "runtime"],
  scripting: ["base", "constants"],
  commands: ["base", "constants", "state_versions", "resp", "storage", "scripting"],
  transport: ["base", "constants", "state_versions", "raft", "runtime", "sockets"],
  server: [
    "base",
    "constants",
    "state_versions",
    "runtime",
    "sockets",
    "resp",
    "raft",
    "storage",
    "scripting",
    "commands",
  ],
  listeners: ["base", "constants", "runtime", "sockets", "resp", "commands", "server"],
  node: [
    "base",
    "constants",
    "state_versions",
    "runtime",
    "resp",
    "raft",
    "storage",
    "commands",
    "transport",
    "sockets",
    "server",
    "listeners",
  ],
  proxy: [
    "base",
    "constants",
    "state_versions",
    "runtime",
    "sockets",
    "resp",
    "transport",
    "listeners",
    "node",
  ],
  checker: ["base", "resp"],
  simulator: [
    "base",
    "constants",
    "state_versions",
    "runtime",
    "resp",
    "raft",
    "storage",
    "commands",
    "transport",
    "server",
    "sockets",
    "listeners",
    "node",
    "proxy",
  ],
  cli: [
    "proxy",
    "checker",
    "simulator",
    "base",
    "constants",
    "state_versions",
    "runtime",
    "sockets",
    "resp",
    "commands",
    "server",
    "node",
  ],
};

/** Packages and runtime modules, with the layers that may use them. */
const PACKAGES: Readonly<Record<string, readonly string[]>> = {
  "hono": ["listeners"],
  "valibot": ["listeners", "transport", "node", "cli"],
  "@logtape/logtape": ["server"],
  "prom-client": ["server"],
  "snowball-stemmers": ["base"],
  "aws4fetch": ["node"],
  "@rgrove/parse-xml": ["node"],
  "@aws-sdk/credential-provider-node": ["node"],
  "@aws-sdk/nested-clients": ["node"],
  "@smithy/core": ["node"],
  "@smithy/fetch-http-handler": ["node"],
  "@peculiar/x509": ["cli"],
  "reflect-metadata": ["cli"],
  "better-sqlite3": ["storage"],
  "bun:jsc": ["simulator"],
  "bun:sqlite": ["storage"],
  "node:sqlite": ["storage"],
};

const IMPORT = /(?:(?<![-"])\bfrom|\bimport)\s*\(?\s*"([^"]+)"/g;

function importsOf(path: string): string[] {
  return [...read(path).matchAll(IMPORT)].map((match) => match[1]);
}

function layerOf(path: string): string {
  const [first, second, third] = path.split("/");
  if (first !== "src") return first;
  return third === undefined ? second.replace(/\.ts$/, "") : second;
}

/** For each file or folder, the others that it imports, each with one import as an example. */
type ImportGraph = Map<string, Map<string, string>>;

/** An import counts for the two folders at which the paths of its files diverge. */
function importsBetweenSiblings(): ImportGraph {
  const graph: ImportGraph = new Map();
  for (const path of PROGRAM) {
    const own = dirname(path).split("/");
    for (const target of importsOf(path).filter((each) => each.startsWith("."))) {
      const other = dirname(join(dirname(path), target)).split("/");
      const depth = own.findIndex((name, i) => name !== other[i]);
      if (depth === -1 || depth >= other.length) continue;
      const [from, to] = [own, other].map((names) => names.slice(0, depth + 1).join("/"));
      graph.set(from, (graph.get(from) ?? new Map()).set(to, `${path} imports ${target}`));
    }
  }
  return graph;
}

/** A static import that remains when the types are removed, and so orders the loading of files. */
const VALUE_IMPORT = /^(?:import|export) (?!type )[^;]*?from "(\.[^"]+)"/gm;

function valueImportsBetweenFiles(): ImportGraph {
  return new Map(PROGRAM.map((path) => {
    const imports = [...read(path).matchAll(VALUE_IMPORT)].map(([, target]) =>
      [join(dirname(path), target), `${path} imports ${target}`] as const
    );
    return [path, new Map(imports)];
  }));
}

/** Returns the cycles that a depth-first search meets, each as the imports that form it. */
function cyclesOf(graph: ImportGraph): string[][] {
  const cycles: string[][] = [];
  const visited = new Set<string>();
  function visit(place: string, ancestors: readonly string[], imports: readonly string[]): void {
    if (ancestors.includes(place)) cycles.push(imports.slice(ancestors.indexOf(place)));
    if (visited.has(place)) return;
    visited.add(place);
    for (const [next, example] of graph.get(place) ?? []) {
      visit(next, [...ancestors, place], [...imports, example]);
    }
  }
  for (const place of graph.keys()) visit(place, [], []);
  return cycles;
}

describe("import layers", () => {
  test("each file imports of the layers below only", () => {
    const wrong = PROGRAM.flatMap((path) => {
      const allowed = [layerOf(path), ...MAY_IMPORT[layerOf(path)] ?? []];
      return importsOf(path)
        .filter((target) => target.startsWith(".") && !target.endsWith("/dist/console.json"))
        .filter((target) => !allowed.includes(layerOf(normalize(join(dirname(path), target)))))
        .map((target) => `${path} imports ${target}`);
    });
    expect(wrong).toEqual([]);
  });

  test("sibling folders import each other in no cycle, not even types", () => {
    expect(cyclesOf(importsBetweenSiblings())).toEqual([]);
  });

  test("files import each other's values in no cycle", () => {
    expect(cyclesOf(valueImportsBetweenFiles())).toEqual([]);
  });

  test("of the server's core, only the state machine imports features", () => {
    const importers = [...importsBetweenSiblings()]
      .filter(([, imported]) => imported.has("src/server/features"));
    expect(importers.map(([folder]) => folder)).toEqual(["src/server/state_machine"]);
  });

  test("the HTTP wire format imports nothing of the server", () => {
    const protocol = PROGRAM.filter((path) => path.startsWith("src/listeners/http/protocol/"));
    expect(linesThat(protocol, /from "\.\.\/(?!\.\.\/\.\.\/(base\/|constants\.ts))/, true)).toEqual(
      [],
    );
  });

  test("each layer is in the table", () => {
    const layers = new Set(PROGRAM.map(layerOf));
    expect([...layers].filter((layer) => MAY_IMPORT[layer] === undefined)).toEqual([]);
  });

  test("a package is used where it belongs", () => {
    const wrong = PROGRAM.flatMap((path) =>
      importsOf(path)
        .filter((target) => !target.startsWith("."))
        .map((target) => /^(node:|bun:)/.test(target) ? target : packageOf(target))
        .filter((name) => !(PACKAGES[name]?.includes(layerOf(path)) ?? name.startsWith("node:")))
        .map((name) => `${path} imports ${name}`)
    );
    expect(wrong).toEqual([]);
  });

  test("all TLS goes through one module", () => {
    const users = PROGRAM.filter((path) => /"node:(tls|https|http2)"/.test(read(path)));
    expect(users).toEqual(["src/sockets/tls.ts"]);
  });

  // resp may import node:buffer, which only handles bytes.
  const PURE = PROGRAM.filter((path) => /^src\/(raft|commands|resp|checker)\//.test(path));
  test("raft, commands, resp and checker import no runtime module", () => {
    const wrong = PURE.flatMap((path) =>
      importsOf(path)
        .filter((target) => !target.startsWith("."))
        .filter((target) => !(layerOf(path) === "resp" && target === "node:buffer"))
        .map((target) => `${path} imports ${target}`)
    );
    expect(wrong).toEqual([]);
  });

  test("raft, commands, resp and checker use no clock, timer, chance or runtime; raft no promise", () => {
    const timers = "set(Timeout|Interval|Immediate)|queueMicrotask|performance\\.";
    const impure =
      `\\b(Date\\b|Math\\.random|${timers}|crypto\\.|process\\.|Deno\\.|Bun\\.|fetch\\()`;
    expect(linesThat(PURE, new RegExp(impure))).toEqual([]);
    const raft = PURE.filter((path) => path.startsWith("src/raft/"));
    expect(linesThat(raft, /\b(async|await|Promise)\b/)).toEqual([]);
  });
});

function packageOf(target: string): string {
  const parts = target.split("/");
  return parts.slice(0, target.startsWith("@") ? 2 : 1).join("/");
}

describe("files", () => {
  test("have lines of at most 100 characters", () => {
    const long = SOURCES.flatMap((path) =>
      read(path).split("\n").flatMap((line, i) =>
        // Only lines with a text that deno fmt can't break may be longer.
        [...line].length > 100 && !/["'`\/]/.test(line) ? [`${path}:${i + 1}`] : []
      )
    );
    expect(long).toEqual([]);
  });

  test("have names in snake_case", () => {
    const wrong = SOURCES.filter((path) =>
      !/^([a-z0-9_]+\/)*[a-z0-9_]+(\.test|\.d)?\.ts$/.test(path)
    );
    expect(wrong).toEqual([]);
  });

  test("hold no any, no ignored type error, no namespace, no enum", () => {
    expect(linesThat(SOURCES, /(:|<|\bas|[^|]\|)\s*any\b/)).toEqual([]);
    expect(linesThat(SOURCES, /@ts-(ignore|nocheck|expect-error)/, true).filter(isNotHere))
      .toEqual([]);
    expect(linesThat(SOURCES, /^\s*(export\s+)?(const\s+)?(enum|namespace)\s+\w+/)).toEqual([]);
  });

  test("bind no bare LIMIT, for which SQLite compiles the statement again at each run", () => {
    expect(linesThat(PROGRAM, /\bLIMIT \?/, true)).toEqual([]);
  });

  // The arguments of a call are on the stack. Types allow spreading an array of any length only into
  // a rest parameter, so these two rules cover all such calls.
  // The simulator and the checker take no input from clients.
  const SHIPPED = PROGRAM.filter((path) => !/^src\/(checker|simulator)\//.test(path));
  test("spread no array into a built-in function: use src/base/arrays.ts", () => {
    expect(SHIPPED.flatMap(spreadsIntoBuiltIns)).toEqual([]);
    expect(linesThat(SHIPPED, /\.apply\((null|undefined|this)\b/)).toEqual([]);
  });

  test("have rest parameters only for lists whose length the program sets", () => {
    const others = SHIPPED.filter((path) => !FEW_ARGUMENTS.some((start) => path.startsWith(start)));
    expect(linesThat(others, /\.\.\.\w+: (readonly )?[\w<>(| )]+\[\]/)).toEqual([]);
  });

  test("name each version of the state machine, and use each name", () => {
    const versioned = PROGRAM.filter((path) => /^src\/(commands|server|storage|node)\//.test(path));
    const compared = /\b(version|stateVersion|knows|versions\.\w+) ([<>]=?|[!=]==) [1-9]\b/;
    expect(linesThat(versioned, compared)).toEqual([]);
    expect(linesThat(versioned, /(?<![.\w])(since|before|added|changed)(\(|: )[1-9]/)).toEqual([]);
    const used = new Set(PROGRAM.flatMap((path) => read(path).match(/(?<=SINCE\.)\w+/g) ?? []));
    expect(Object.keys(SINCE).filter((name) => !used.has(name))).toEqual([]);
  });

  test("leave nothing to do", () => {
    expect(linesThat(SOURCES, /\b(TODO|FIXME|XXX)\b/, true).filter(isNotHere)).toEqual([]);
  });

  test("hold no path of one machine", () => {
    const texts = FILES.filter((path) => !/\.(png|lock)$/.test(path));
    expect(linesThat(texts, /\/(home|Users|root|work)\/\w/, true).filter(isNotHere)).toEqual([]);
  });
});

/** Where functions take any number of arguments, and callers pass a fixed number or one page. */
const FEW_ARGUMENTS = [
  "src/storage/checksums/",
  "cli/admin/cluster_client.ts",
  "cli/client/resp_client.ts",
  "cli/client/session.ts",
  "src/commands/config/types.ts",
  "src/commands/server/debug.ts",
  "src/node/peers/link.ts",
  "src/node/restores/reader.ts",
  "src/runtime/c_library.ts",
  "src/scripting/lua_instance.ts",
  "src/storage/flush/",
  "src/storage/sqlite/",
];

const VARIADIC_BUILT_IN =
  /\.(push|unshift|splice|toSpliced|concat|max|min|hypot|fromCharCode|fromCodePoint|of|assign)\(/g;

/** Returns `path:number` for each call such as `push(...items)`, also over several lines. */
function spreadsIntoBuiltIns(path: string): string[] {
  const code = read(path).split("\n").map(codeOf).join("\n");
  return [...code.matchAll(VARIADIC_BUILT_IN)].flatMap(({ 0: call, index }) => {
    for (let at = index + call.length, depth = 1; depth > 0 && at < code.length; at++) {
      if ("([{".includes(code[at])) depth++;
      else if (")]}".includes(code[at])) depth--;
      else if (depth === 1 && code.startsWith("...", at)) {
        return [`${path}:${code.slice(0, at).split("\n").length}`];
      }
    }
    return [];
  });
}

function isNotHere(place: string): boolean {
  return !place.startsWith("test/tidy.test.ts:");
}

describe("the repository", () => {
  test("has a short top level", () => {
    const top = new Set(FILES.map((path) => path.split("/")[0]));
    const visible = [...top].filter((name) => !name.startsWith(".")).sort();
    const allowed = ["LICENSE", "README.md", "cli", "compile.sh", "deno.json", "package-lock.json"];
    allowed.push("package.json", "src", "test", "console", "deploy", "docs");
    allowed.push("CHANGELOG.md", "CONTRIBUTING.md", "SECURITY.md", "examples");
    expect(visible.filter((name) => !allowed.includes(name))).toEqual([]);
    expect([...top].filter((name) => name.startsWith(".")).sort()).toEqual([
      ".ci",
      ".gitattributes",
      ".github",
      ".gitignore",
    ]);
  });

  test(`has the list of commands that the table makes (${MAKE_AGAIN})`, async () => {
    expect(keptList()).toBe(await commandList());
  });

  test("has a README.md in each folder that holds a decision", () => {
    const folders = [
      "commands",
      "listeners",
      "node",
      "raft",
      "resp",
      "runtime",
      "scripting",
      "server",
      "storage",
      "transport",
    ];
    expect(folders.filter((name) => !FILES.includes(`src/${name}/README.md`))).toEqual([]);
  });

  test("lists each folder of src/ in src/README.md", () => {
    const map = read("src/README.md");
    const folders = new Set(PROGRAM.flatMap((path) => /^src\/(\w+\/)/.exec(path)?.[1] ?? []));
    expect([...folders].filter((folder) => !map.includes(`\`${folder}\``))).toEqual([]);
  });

  test("locks packages by checksum, not by the host of a registry", () => {
    const lock = read("package-lock.json");
    // Only the links to folders of this repository have a location.
    expect(lock.match(/(?<="resolved": ").*(?=")/g)).toEqual(["deploy/exec", "deploy/deno"]);
    expect(lock).not.toMatch(/registry|https?:\/\/(?!(opencollective|github|www\.patreon))/);
  });

  test("can be installed where Deno cannot, in the version that Deno itself installs", () => {
    const { packages } = JSON.parse(read("package-lock.json"));
    expect(packages["node_modules/deno"]).toMatchObject({ dev: true, optional: true });
    const range = packages["deploy/deno"].optionalDependencies.deno;
    expect(JSON.parse(read("deno.json")).imports.deno).toBe(`npm:deno@${range}`);
  });

  test("asks for each package that the program imports", () => {
    // The package is bundled, so its users need no dependencies.
    const { dependencies = {}, devDependencies } = JSON.parse(read("package.json"));
    expect(dependencies).toEqual({});
    const used = new Set(
      PROGRAM.flatMap(importsOf)
        .filter((target) => !/^(\.|node:|bun:)/.test(target))
        .map(packageOf),
    );
    expect([...used].filter((name) => devDependencies[name] === undefined)).toEqual([]);
  });
});
