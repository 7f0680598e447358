import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, readFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { parseArgs } from "node:util";
import { scratchDirectory, startBalsa } from "../../system/harness.ts";
import { KNOWN_FAILURES } from "./known_failures.ts";

interface Library {
  readonly name: string;
  /** The environment variable that names its source tree. */
  readonly variable: string;
  readonly args: (url: string) => string[];
}

interface Outcome {
  /** "unavailable": the test needs an embedding model or sql-redis, and does not count. */
  readonly result: "passed" | "failed" | "skipped" | "unavailable";
  readonly reason: string;
}

/** These files test hosted services, or need Redis Cluster. */
const OTHER_SERVICES = ["*langcache*", "*reranker*", "*vectorizers*", "*cluster*"];

const LIBRARIES: readonly Library[] = [
  {
    name: "redis-py",
    variable: "REDIS_PY",
    args: (url) => ["tests/test_search.py", "--redis-url", url, "--redis-mod-url", url],
  },
  {
    name: "redisvl",
    variable: "REDISVL",
    args: () => ["tests/integration", ...OTHER_SERVICES.map((glob) => `--ignore-glob=${glob}`)],
  },
];

/** `bun run compat python`. Returns the exit code. */
export async function pythonMain(args: readonly string[]): Promise<number> {
  const options = { library: { type: "string" }, tests: { type: "string" } } as const;
  const { library, tests } = parseArgs({ args: [...args], options }).values;
  const chosen = LIBRARIES.filter(({ name }) => (library ?? name) === name);
  if (chosen.length === 0) throw new Error(`Cannot test ${library}: use redis-py or redisvl`);
  let code = 0;
  for (const each of chosen) {
    const tree = process.env[each.variable];
    if (tree === undefined || !existsSync(join(tree, "tests"))) {
      console.log(
        `${each.name}: not run. Set ${each.variable} to its source tree (see test/compat)`,
      );
      code = 1;
    } else if (!report(each, await outcomesOf(each, resolve(tree), tests))) code = 1;
  }
  return code;
}

async function outcomesOf(
  { name, args }: Library,
  tree: string,
  tests: string | undefined,
): Promise<Record<string, Outcome>> {
  // Otherwise redis-py's tests take the node for one of a Redis Cluster, and wait for five more.
  const server = await startBalsa({ http: false, args: ["--cluster-enabled", "no"] });
  const file = join(scratchDirectory(), "outcomes.json");
  const words = [
    ...["-m", "pytest", "-p", "balsa_plugin", "-p", "no:cacheprovider", "--tb=no", "-rN"],
    ...["-o", "addopts=", "-o", "log_cli=false", "-q", "--disable-warnings"],
    ...["--timeout=120", ...args(`redis://127.0.0.1:${server.port}`)],
    ...tests === undefined ? [] : ["-k", tests],
  ];
  const env = {
    ...process.env,
    PYTHONPATH: import.meta.dirname,
    PYTHONDONTWRITEBYTECODE: "1",
    BALSA_PORT: String(server.port),
    BALSA_OUTCOMES: file,
  };
  const pytest = spawn(process.env.PYTHON ?? "python3", words, {
    cwd: tree,
    env,
    stdio: "inherit",
  });
  const [code] = await once(pytest, "exit");
  await server.stop();
  // pytest exits with 1 if tests have failed.
  if (code !== 0 && code !== 1) throw new Error(`Cannot test ${name}: pytest exited with ${code}`);
  return JSON.parse(readFileSync(file, "utf8"));
}

/** Prints the counts, and returns whether all failures are known. */
function report({ name }: Library, outcomes: Record<string, Outcome>): boolean {
  const having = (wanted: Outcome["result"]) =>
    Object.keys(outcomes).filter((test) => outcomes[test].result === wanted);
  const [passed, failed] = [having("passed"), having("failed")];
  console.log(
    `${name}: ${passed.length} of ${passed.length + failed.length} pass; ` +
      `${having("skipped").length} skip themselves, ` +
      `${having("unavailable").length} need a package that is not installed`,
  );
  const causeOf = (test: string) =>
    KNOWN_FAILURES.find(([, pattern]) => pattern.test(`${test}: ${outcomes[test].reason}`))?.[0];
  const byCause = Map.groupBy(failed, causeOf);
  for (const [cause, tests] of byCause) if (cause) console.log(`  ${tests.length}: ${cause}`);
  for (const test of byCause.get(undefined) ?? []) {
    console.log(`  FAILED ${test}: ${outcomes[test].reason.replaceAll("\n", " ")}`);
  }
  return !byCause.has(undefined);
}
