// Selects the test files that a change may affect, for `--changed`.
import { spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { dirname, join } from "node:path/posix";
import { repositoryFiles, ROOT } from "../repository.ts";
import { isIn } from "./tiers.ts";

/** Stands for the simulator's new seeds, which have no file. */
export const NEW_SEEDS = "test/simulator/new seeds";
/** Stands for `npm run release-check`. */
export const RELEASE_CHECK = "test/system/deploy/release check";

export const SIMULATOR = "test/simulator/**";
const CONSENSUS = [SIMULATOR, "test/{chaos,model,soak}/**", "test/system/{cluster,damage}/**"];
const BROWSER = ["test/console/**", "test/system/shards/console.test.ts"];

/**
 * The long tests of each area. The first row that matches a changed file counts. A file without a
 * row, such as one of `src/base`, selects every test.
 */
export const AREAS: readonly (readonly [source: string, tests: readonly string[]])[] = [
  ["{docs,examples}/**", ["test/system/deploy/{examples,first_cluster}.test.ts"]],
  ["**/*.md", []],
  [".github/**", ["test/system/deploy/release.test.ts"]],
  ["{console,src/listeners/console}/**", BROWSER],
  ["{deploy,cli/init}/**", ["test/system/deploy/**", "test/cli/{compile.test.ts,library/**}"]],
  ["cli/{dev,library}/**", ["test/cli/**", RELEASE_CHECK]],
  ["src/simulator/**", [SIMULATOR]],
  ["{src/checker,cli/check}/**", ["test/chaos/**", "test/system/cluster/check.test.ts"]],
  ["{src/proxy,cli/proxy,src/listeners/proxied,src/server/features/proxy_sessions}/**", [
    SIMULATOR,
    "test/soak/**",
    "test/system/{applications,proxy}/**",
    "test/**/*prox{y,ied_tenants}.test.ts",
  ]],
  ["{cli,src/commands,src/server/features}/{shards,sharding}/**", [
    SIMULATOR,
    "test/system/shards/**",
    "test/released/spread_tenants.test.ts",
  ]],
  ["{cli,src/commands,src/server/features}/{tenants,tenant_admin}/**", [
    "test/system/{tenants/**,*/*tenant*.test.ts}",
    "test/console/tenants.test.ts",
  ]],
  ["{cli,src/node}/{backups,restores}/**", [
    SIMULATOR,
    "test/system/{backups/**,*/*{backups,restore}*.test.ts}",
  ]],
  ["src/{commands,server/features,storage}/{search,vector_sets,vectors}/**", [
    "test/system/search/**",
  ]],
  ["{cli/{data,export,import},src/commands/rdb,src/server/features/{rdb_export,replication}}/**", [
    "test/system/{replication,tenants}/**",
  ]],
  ["src/server/features/eviction/**", ["test/system/eviction/**"]],
  ["src/server/{admission,memory}/**", [SIMULATOR, "test/system/{commands,memory}/**"]],
  ["src/{listeners/{event_streams,http},node/gateway}/**", [
    "test/{listeners,system/http}/**",
    "test/system/*/{http*,uploads}.test.ts",
  ]],
  ["src/{raft,transport,server/cluster}/**", CONSENSUS],
  ["src/node/{health,peers,repair,second_cluster,snapshot_transfer,verify}/**", CONSENSUS],
  ["src/{storage,server/disk}/**", [
    SIMULATOR,
    "test/{chaos,released,server}/**",
    "test/system/{commands,damage,disks,memory}/**",
  ]],
  ["src/{commands,scripting}/**", [
    "test/{released,server}/**",
    "test/system/{clients,commands,memory}/**",
  ]],
];

/** Whether a changed path belongs neither to an area nor to the tests. */
export function selectsEverything(path: string): boolean {
  return !path.startsWith("test/") && !AREAS.some(([source]) => isIn([source], path));
}

/** Returns those of `files` that the changed paths may affect. */
export function affectedBy(changed: readonly string[], files: readonly string[]): string[] {
  if (changed.some(selectsEverything)) return [...files];
  const ofTests = usersOf(changed.filter((path) => path.startsWith("test/")));
  const patterns = changed.flatMap((path) => {
    const area = AREAS.find(([source]) => isIn([source], path));
    if (area !== undefined) return area[1];
    // Tests also read data and start programs from their folder, without importing them.
    return path.endsWith(".test.ts") || dirname(path) === "test" ? [] : [`${folderOf(path)}/**`];
  });
  return files.filter((file) => ofTests.has(file) || isIn(patterns, file));
}

/** Returns the folder of `test/` or `test/system/` that has a path. */
function folderOf(path: string): string {
  return dirname(path).split("/").slice(0, path.startsWith("test/system/") ? 3 : 2).join("/");
}

/** Returns these files, and the files of `test/` that import them, directly or not. */
function usersOf(paths: readonly string[]): Set<string> {
  const importers = Map.groupBy(
    repositoryFiles().filter((path) => /^test\/.*\.ts$/.test(path)).flatMap((path) =>
      [...readFileSync(join(ROOT, path), "utf8").matchAll(/(?:from |import\()"(\.[^"]+)"/g)]
        .map(([, target]) => ({ path, target: join(dirname(path), target) }))
    ),
    ({ target }) => target,
  );
  const users = new Set(paths);
  for (const user of users) for (const { path } of importers.get(user) ?? []) users.add(path);
  return users;
}

/**
 * Returns the files that differ from the commit at which this branch left `since`, including new
 * and deleted ones. The default is the branch's upstream, or else `main`.
 */
export function changedFiles(since: string | undefined): string[] {
  const git = (...args: string[]): string[] => {
    const { status, stdout, stderr } = spawnSync("git", args, { cwd: ROOT, encoding: "utf8" });
    if (status !== 0) throw new Error(`git ${args.join(" ")}: ${stderr}`);
    return stdout.split("\n").filter((line) => line !== "");
  };
  const hasUpstream = spawnSync("git", ["rev-parse", "@{upstream}"], { cwd: ROOT }).status === 0;
  const [base] = git("merge-base", "HEAD", since ?? (hasUpstream ? "@{upstream}" : "main"));
  return [
    ...git("diff", "--name-only", "--no-renames", base),
    ...git("ls-files", "--others", "--exclude-standard"),
  ];
}
