import { expect, test } from "bun:test";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { serveHelp } from "../../../cli/serve/serve.ts";
import { CONFIG_PARAMETERS } from "../../../src/commands/config/parameters.ts";
import { findCommand } from "../../../src/commands/table.ts";
import type {
  BackupStatus,
  ClusterStatus,
  MemberView,
  Problem,
} from "../../../src/commands/server/cluster_view.ts";
import {
  type HealthInput,
  type MemberHealth,
  problemsOf,
  SEVERITIES,
} from "../../../src/node/health/problems.ts";
import { type NodeHealth, parseReport } from "../../../src/node/health/report.ts";
import {
  NOT_ADDED,
  OLDER_THAN_SHARDS,
  ownershipProblems,
  proxyClientsUnserved,
  shardDetached,
  shardDown,
  shardsDiffer,
  shardUnchecked,
  writesDiscarded,
} from "../../../src/server/features/shards/problems.ts";
import { NO_SHARDS } from "../../../src/storage/metadata/shard_state.ts";
import { runBalsa } from "../../cli/run_balsa.ts";
import { ROOT } from "../../system/harness.ts";

const NOW_MS = Date.UTC(2030, 0, 1);
const DAY_MS = 86_400_000;
const OWN: NodeHealth = { applied: 9, digest: 1, exceededLimits: [], stoppedServices: [] };
const BACKUP = { place: "s3://b", index: 9, ageMs: 0, snapshotIndex: 3, failures: 0, error: "" };

type Member = Partial<MemberView> & Omit<MemberHealth, "facts"> & {
  own?: Partial<NodeHealth> | null;
};
type More = Partial<Omit<HealthInput, "status">> & { status?: Partial<ClusterStatus> };

/** The facts on node 1, which leads. `own: null` stands for a member without a report. */
function factsOf(members: readonly Member[], more: More = {}): HealthInput {
  const views = members.map((member, i): MemberView => ({
    id: i + 1,
    address: `n${i + 1}:1`,
    role: "voter",
    isLeader: i === 0,
    isConnected: true,
    knows: 4,
    ...member,
  }));
  const known = members.map(({ own, ...rest }, i) =>
    [i + 1, { ...rest, facts: own === null ? undefined : { ...OWN, ...own } }] as const
  );
  const status = { nodeId: 1, leader: 1, version: 4, members: views, ...more.status };
  const facts = { nowMs: NOW_MS, isDiskFull: false, members: new Map(known) };
  return { ...facts, ...more, status: status as ClusterStatus };
}

const THREE = [{}, {}, {}];
const DOWN: Member = { isConnected: false, own: null };
const BACKS_UP: Member = { own: { backupPlace: "s3://b" } };
const SPACE = { freeBytes: 1, neededBytes: 2 };
const BLOCKED: Member = { own: { snapshotSpace: SPACE, blockedSnapshot: SPACE } };
const third = (member: Member) => factsOf([{}, {}, member]);
const backup = (more: Partial<BackupStatus>, others: Member[] = []) =>
  factsOf([BACKS_UP, ...others], { status: { backup: { ...BACKUP, ...more } } });
const source = (link: string) =>
  factsOf(THREE, { sources: [{ address: "r:1", link, problem: "" }] });
const keptIn = (folder: string) =>
  factsOf(THREE, { lostWrites: [{ node: 2, from: 5, to: 7, folder }] });
const expires = (days: number, certificateNoticeMs?: number) =>
  third({ own: { certificateExpiresMs: NOW_MS + days * DAY_MS, certificateNoticeMs } });

const shardWith = (users: number) => ({
  id: "a",
  roster: { ...NO_SHARDS.roster, digest: 0 },
  digests: { users, password: 0, functions: 0 },
  settings: { parameters: {}, backup: "", flags: {} },
});
const shardStarted = (backup: string, tls: string) => ({
  ...shardWith(1),
  settings: { parameters: {}, backup, flags: { "--tls-port": tls } },
});
const shardAt = (stateVersion?: number, tls = "on") => {
  const shard = shardStarted("", tls);
  return { ...shard, settings: { ...shard.settings, stateVersion } };
};
const ofShards = (...shardProblems: Problem[]) => ({ ...third({}), shardProblems });

const CASES: readonly (readonly [string, HealthInput, string])[] = [
  ["one node", factsOf([{}]), ""],
  ["three nodes and a replica", factsOf([...THREE, { role: "replica" }]), ""],
  ["two voters and a learner", third({ role: "learner" }), "two_voters member_lagging@3"],
  [
    "two nodes have joined one, and do not vote yet",
    factsOf([{}, { role: "learner" }, { role: "learner" }]),
    "member_lagging@2 member_lagging@3",
  ],
  ["a member is disconnected", third(DOWN), "member_down@3"],
  ["a member is silent", third({ isSilent: true, isLagging: true, own: null }), "member_down@3"],
  ["writes are lost", factsOf(THREE, { lostWrites: [{ node: 2, from: 5, to: 7 }] }), "writes_lost"],
  [
    "a majority has crashed with unsynced writes",
    factsOf(THREE, { lostWrites: [{ node: 2, from: 5 }] }),
    "writes_possibly_lost",
  ],
  ["lost writes are kept", keptIn("/data/lost"), "writes_lost"],
  ["a member runs a long read", third({ slowCause: "computing", own: null }), "member_slow@3"],
  ["a member is starved", third({ slowCause: "starved", isLagging: true }), "member_slow@3"],
  ["a member's loop waits for its disk", third({ slowCause: "disk", own: null }), "disk_slow@3"],
  ["a former leader has a slow disk", third({ own: { isDiskSlow: true } }), "disk_slow@3"],
  ["a member lags", third({ isLagging: true }), "member_lagging@3"],
  ["a member needs a snapshot", third({ state: "snapshot" }), "member_lagging@3"],
  ["a member sends no report", third({ own: null }), "health_unknown@3"],
  ["no report from the leader", factsOf(THREE, { status: { nodeId: 2 } }), "health_unknown@2"],
  ["an election", factsOf(THREE, { status: { leader: 0 } }), "no_leader health_unknown@1"],
  [
    "half of the voters are down, whatever the replicas do",
    factsOf([{}, {}, DOWN, DOWN, { role: "replica" }]),
    "no_majority member_down@3 member_down@4",
  ],
  ["removed", factsOf(THREE, { status: { nodeId: 9 } }), "not_a_member@9 health_unknown@9"],
  [
    "refused as removed, by members that it cannot reach any more",
    factsOf([{}, DOWN, DOWN], { isRemoved: true, status: { leader: 0 } }),
    "not_a_member@1 no_leader health_unknown@1",
  ],
  ["removed, and with its last leader", factsOf(THREE, { isRemoved: true }), "not_a_member@1"],
  [
    "a wrong address",
    factsOf([
      { own: { wrongAddresses: [{ node: 2, address: "a:1", reason: "refused" }] } },
      {},
      {},
    ]),
    "address_unreachable@2",
  ],
  ["not joined", factsOf([{}], { whyNotJoined: "alone" }), "not_joined@1"],
  [
    "a stop as a second cluster",
    third({ own: { whyStopped: "it is younger" } }),
    "cluster_stopped",
  ],
  [
    "another cluster has stopped",
    third({ own: { secondClusters: [{ clusterId: "c", address: "a:1" }] } }),
    "second_cluster",
  ],
  ["wrong data", third({ ...DOWN, divergedAt: 7 }), "digest_mismatch@3 member_down@3"],
  ["damage without a good copy", third({ own: { damage: "a", repairs: 1 } }), "data_damaged@3"],
  ["a second repair", third({ own: { repairs: 2 } }), "repeated_damage@3"],
  ["one node is upgraded", third({ knows: 5 }), "upgrade_incomplete"],
  ["a hold", factsOf(THREE.map(() => ({ knows: 5, holdsUpgrade: true }))), "upgrade_held"],
  [
    "a node of an older release is refused",
    factsOf([{ knows: 6, own: { olderPeers: ["node 3"] } }, {}, {}]),
    "upgrade_required",
  ],
  [
    "the other voters run an older release",
    factsOf([{ knows: 6, own: { olderPeers: ["node 2", "node 3"] } }, DOWN, DOWN], {
      status: { leader: 0 },
    }),
    "no_leader upgrade_required upgrade_required",
  ],
  [
    "maxmemory on all nodes",
    factsOf(THREE.map(() => ({ own: { exceededLimits: [{ maxBytes: 1 }] } }))),
    "maxmemory_reached",
  ],
  [
    "database 0",
    third({ own: { exceededLimits: [{ db: 0, maxBytes: 1 }] } }),
    "database_limit_reached",
  ],
  ["min-replicas-to-write", third({ own: { unmetReplicasMin: 3 } }), "too_few_replicas"],
  ["no space for a snapshot", third({ own: { snapshotSpace: SPACE } }), "disk_space_low@3"],
  ["a refused snapshot", third(BLOCKED), "snapshot_blocked@3"],
  ["a hung disk", third({ own: { isDiskStalled: true } }), "disk_stalled@3"],
  [
    "a reader that blocks checkpoints",
    third({ own: { blockedCheckpoints: [{ path: "data/state.db", walBytes: 2 ** 25 }] } }),
    "checkpoint_blocked@3",
  ],
  ["low space", third({ own: { lowSpace: { freeBytes: 1, neededBytes: 2 } } }), "disk_space_low@3"],
  [
    "a full disk",
    factsOf([{ isDiskFull: true }], { isDiskFull: true }),
    "cluster_disk_full disk_full@1",
  ],
  ["a good backup", backup({}, [BACKS_UP, BACKS_UP, { role: "replica" }]), ""],
  ["a failing backup", backup({ failures: 1, error: "403" }), "backup_failing"],
  ["no snapshot", backup({ snapshotIndex: 0, failures: 1, error: "x" }), "backup_no_snapshot"],
  [
    "a nearly full backup share",
    backup({ lowSpace: { unit: "bytes", free: 1, needed: 2 } }),
    "backup_space_low",
  ],
  ["a slow backup", backup({ failures: 1, isSlow: true, ageMs: 9000 }), "backup_slow"],
  ["a slow first snapshot", backup({ snapshotIndex: 0, failures: 1, isSlow: true }), "backup_slow"],
  [
    "a hanging upload",
    backup({ failures: 1, isSlow: true, ageMs: 60_001 }),
    "backup_failing backup_old",
  ],
  ["an old backup", backup({ ageMs: 60_001 }), "backup_old"],
  ["within its interval", backup({ ageMs: 360_000, intervalMs: 300_000 }), ""],
  ["beyond its interval", backup({ ageMs: 360_001, intervalMs: 300_000 }), "backup_old"],
  ["an unchecked backup", backup({ index: undefined }), "health_unknown"],
  [
    "followers with other backup flags",
    backup({}, [{}, { own: { backupPlace: "s3://c" } }]),
    "backup_flags_differ@2 backup_flags_differ@3",
  ],
  [
    "followers that have not found the backup",
    backup(
      {},
      (["missing", "unchecked"] as const).map((backupFinding) => (
        { own: { ...BACKS_UP.own, backupFinding } }
      )),
    ),
    "backup_not_shared@2 health_unknown@3",
  ],
  [
    "a location without another shard",
    factsOf([{ own: { ...BACKS_UP.own, shardsNotBackedUp: ["ab"] } }, BACKS_UP, BACKS_UP], {
      status: backup({}).status,
    }),
    "backup_lacks_shard",
  ],
  ["a leader without backup flags", factsOf([{}, BACKS_UP, BACKS_UP]), "backup_not_running@1"],
  ["a connected source", source("connected"), ""],
  ["a stopped source", source("stopped"), "replicaof_stopped"],
  ["a disconnected source", source("connect"), "replicaof_disconnected"],
  ["a full sync", source("sync"), "replicaof_syncing"],
  ["a certificate with 22 days", expires(22), ""],
  ["a short-lived certificate", expires(2, DAY_MS), ""],
  ["one that was not renewed", expires(0.9, DAY_MS), "certificate_expiring@3"],
  ["a certificate with 20 days", expires(20), "certificate_expiring@3"],
  ["an invalid certificate", third({ own: { certificateDefect: "a" } }), "certificate_invalid@3"],
  ["a user without a password", third({ own: { localOnlyUsers: ["a"] } }), "password_missing@3"],
  ["a rejected renewal", third({ own: { certificateRejection: "a" } }), "certificate_rejected@3"],
  ["an expired certificate", expires(-1), "certificate_expired@3"],
  [
    "a service",
    third({ own: { stoppedServices: [{ name: "a", error: "b" }] } }),
    "service_stopped@3",
  ],
  ["other shards", {
    ...third({}),
    shardProblems: [...shardsDiffer(shardWith(1), shardWith(2)), shardDown(NO_SHARDS, "b")],
  }, "shard_down shards_differ"],
  ["a shard's copy", { ...third({}), shardProblems: [shardDetached(NO_SHARDS)] }, "shard_detached"],
  ["a future shard", ofShards(NOT_ADDED), "shard_not_added"],
  ["a shard from before it was added", ofShards(OLDER_THAN_SHARDS), "shard_not_added"],
  [
    "plain clients of a spread tenant",
    ofShards(...proxyClientsUnserved(["shop"])),
    "proxy_clients_unserved",
  ],
  ["a shard that has not reported", ofShards(shardUnchecked("b")), "shard_unchecked"],
  [
    "shards with other flags",
    ofShards(...shardsDiffer(shardStarted("file:///b", "on"), shardStarted("", "off"))),
    "shard_backup_missing shard_flags_differ",
  ],
  [
    "only one shard has switched",
    ofShards(...shardsDiffer(shardAt(14), shardAt(13))),
    "upgrade_incomplete",
  ],
  [
    "flags of another release",
    ofShards(...shardsDiffer(shardAt(13), shardAt(undefined, "off"))),
    "",
  ],
  [
    "slots with two owners, and with none",
    ofShards(
      ...ownershipProblems([{ id: "a", slots: [[0, 9]] }, { id: "b", slots: [[9, 99]] }], [
        0,
        16383,
      ]),
    ),
    "slots_contested slots_unowned",
  ],
  [
    "released slots, which have an owner soon",
    ofShards(
      ...ownershipProblems([{ id: "a", slots: [[0, 9]], released: [[10, 16383]] }], [0, 16383]),
    ),
    "",
  ],
  [
    "a shard that has served outdated slots",
    ofShards(...writesDiscarded({ ...NO_SHARDS, lostWrites: { slots: [[0, 9]], untilMs: 0 } })),
    "shard_writes_lost",
  ],
];

for (const [name, facts, expected] of CASES) {
  test(`problemsOf: ${name}`, () => {
    const found = problemsOf(facts).map(({ code, node }) => node ? `${code}@${node}` : code);
    expect(found.join(" ")).toBe(expected);
  });
}

test("a limit that only some nodes have names them", () => {
  const [{ message }] = problemsOf(third({ own: { exceededLimits: [{ maxBytes: 1536 }] } }));
  expect(message).toBe(
    "maxmemory (1.5 KiB) is reached: writes that add data are refused on node 3",
  );
});

test("each code has a case here, and a row with its severity in docs/operations.md", () => {
  const found = new Set(CASES.flatMap(([, facts]) => problemsOf(facts).map(({ code }) => code)));
  expect([...found].sort()).toEqual(Object.keys(SEVERITIES).sort());
  const page = readFileSync(join(ROOT, "docs/operations.md"), "utf8");
  const rows = [...page.matchAll(/^\| `(\w+)` +\| (warning|critical) /gm)];
  expect(Object.fromEntries(rows.map(([, code, severity]) => [code, severity]))).toEqual(
    SEVERITIES,
  );
});

test("parseReport ignores fields of later releases, and refuses an invalid report", () => {
  expect(parseReport(JSON.stringify({ facts: { ...OWN, later: 1 }, more: 2 })))
    .toEqual({ facts: OWN });
  for (const text of ["", "null", "{", '{"facts":{}}']) expect(parseReport(text)).toBeUndefined();
});

test("a single node needs no space for a snapshot", () => {
  expect(problemsOf(factsOf([{ own: { snapshotSpace: SPACE } }]))).toEqual([]);
});

test("the remedy for a blocked node drops its data only if the others are a majority", () => {
  const remedy = (...others: Member[]) =>
    problemsOf(factsOf([...others, BLOCKED])).find(({ code }) => code === "snapshot_blocked")
      ?.remedy;
  expect(remedy({}, {})).toContain("empty its data directory");
  for (const others of [[{}], [{}, DOWN], [{}, BLOCKED], [{}, { isDiskFull: true }]]) {
    expect(remedy(...others)).toContain("Keep its data directory");
  }
});

test("no remedy names balsa remove without a majority, which it needs", () => {
  const remedies = (...members: Member[]) =>
    problemsOf(factsOf(members)).map(({ remedy }) => remedy).join();
  expect(remedies({}, {}, DOWN)).toContain("balsa remove 3");
  expect(remedies({}, DOWN, DOWN)).not.toContain("balsa remove");
  expect(remedies({}, DOWN)).not.toContain("balsa remove");
});

test("the folder of lost writes is one word in a shell", () => {
  expect(problemsOf(keptIn("/Ann's data"))[0].remedy).toContain(`--data '/Ann'\\''s data' --to`);
});

test("the commands, flags, parameters and pages that remedies name exist", async () => {
  const text = CASES.flatMap(([, facts]) => problemsOf(facts)).map(({ remedy }) => remedy).join(
    ". ",
  );
  const all = (pattern: RegExp, within = text) => [...new Set(within.match(pattern))];
  const flagsIn = (within: string) => all(/(?<= )--?[a-z][a-z-]*/g, within);
  const commandLine = /balsa .+?(?=[,.](?: |$)| and | on | or )/g;

  // Flags outside a command line are those of a node.
  const flags = new Map([["serve", flagsIn(text.replace(commandLine, ""))]]);
  for (const line of all(commandLine)) {
    const [, command] = /^balsa (shard \w+|[\w-]+)/.exec(line)!;
    flags.set(command, [...flags.get(command) ?? [], ...flagsIn(line)]);
  }
  expect(flags.get("recover")).toContain("--force-new-cluster");
  await Promise.all([...flags].map(async ([command, named]) => {
    const help = command === "serve"
      ? serveHelp()
      : (await runBalsa([...command.split(" "), "--help"])).stdout;
    expect(help).toMatch(new RegExp(`^Usage: balsa \\[?${command}\\b`));
    expect(flagsIn(help)).toEqual(expect.arrayContaining(named));
  }));

  const commands = all(/(?<=run |with |repeat |until )[A-Z]{3,}\b/g);
  expect(commands).toContain("REPLICAOF");
  expect(commands.filter((name) => findCommand(name.toLowerCase()) === undefined)).toEqual([]);
  const parameters = all(/(?<=CONFIG SET )\S+|(?<= )(maxmemory|master(?!_))[a-z-]*/g);
  expect(CONFIG_PARAMETERS.map(({ name }) => name)).toEqual(expect.arrayContaining(parameters));
  const isMissing = (page: string) => !existsSync(join(ROOT, "docs", page));
  expect(all(/[\w-]+\.md\b/g).filter(isMissing)).toEqual([]);
}, 120_000);

test("a location without a backup of this cluster is not blamed on the bandwidth", () => {
  const [{ remedy }] = problemsOf(backup({ snapshotIndex: 0, failures: 1, isSlow: true }));
  expect(remedy).toContain("the right share is mounted");
});
