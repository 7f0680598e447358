import { basename } from "node:path";
import process from "node:process";
import { envFileWarnings } from "./env_files.ts";
import { nearest } from "./nearest.ts";
import { isConfigPath } from "./serve/config_path.ts";
import { HelpRequest, UsageError } from "./usage_error.ts";
import type { admin } from "./admin/admin.ts";

/** A command `balsa NAME`. Its module is loaded when it runs, to keep the start fast. */
interface Subcommand {
  /** Absent for internal commands. */
  readonly summary?: string;
  /** Returns the exit code. */
  readonly run: (args: readonly string[]) => Promise<number>;
}

const REDIS_SERVER: Subcommand = {
  run: async (args) => (await import("./serve/serve.ts")).serve(args, /* isRedisServer */ true),
};
const REDIS_CLI: Subcommand = {
  run: async (args) => (await import("./client/cli.ts")).cli(args, /* isRedisCli */ true),
};

/** The programs that Balsa replaces, when it is called by their name or with it as the command. */
const REPLACED_PROGRAMS: Readonly<Record<string, Subcommand>> = {
  "redis-server": REDIS_SERVER,
  "valkey-server": REDIS_SERVER,
  "redis-cli": REDIS_CLI,
  "valkey-cli": REDIS_CLI,
};

/** A command that `admin.ts` sends to a running node. */
function adminCommand(name: Parameters<typeof admin>[0], summary: string): Subcommand {
  return { summary, run: async (args) => (await import("./admin/admin.ts")).admin(name, args) };
}

const SUBCOMMANDS: Readonly<Record<string, Subcommand>> = {
  serve: {
    summary: "run a node (the default command)",
    run: async (args) => (await import("./serve/serve.ts")).serve(args),
  },
  dev: {
    summary: "run a local cluster, with one process per node",
    run: async (args) => (await import("./dev/dev.ts")).dev(args),
  },
  proxy: {
    summary: "give applications one address, behind which they notice no failover",
    run: async (args) => (await import("./proxy/proxy.ts")).proxy(args),
  },
  init: {
    summary: "write the settings, secrets and certificates for a new cluster",
    run: async (args) => (await import("./init/init.ts")).init(args),
  },
  cli: {
    summary: "send one command to a node, or open a prompt",
    run: async (args) => (await import("./client/cli.ts")).cli(args),
  },
  tenant: {
    summary: "add, list, change and remove tenants: one for each application",
    run: async (args) => (await import("./tenants/tenant.ts")).tenant(args),
  },
  shard: {
    summary: "add, rebalance, list and remove shards: scale out as a Redis Cluster",
    run: async (args) => (await import("./shards/shard.ts")).shard(args),
  },
  import: {
    summary: "import Redis data into a cluster or a new data directory",
    run: async (args) => (await import("./import/import.ts")).importData(args),
  },
  export: {
    summary: "write the data of a running node or cluster to an RDB file",
    run: async (args) => (await import("./export/export.ts")).exportData(args),
  },
  backup: {
    summary: "copy the data of a running node to a file",
    run: async (args) => (await import("./backups/backup.ts")).backup(args),
  },
  backups: {
    summary: "list the restore points in a backup location",
    run: async (args) => (await import("./backups/backups.ts")).backups(args),
  },
  "backup-check": {
    summary: "verify a backup by restoring it into a temporary directory",
    run: async (args) => (await import("./backups/check.ts")).checkBackup(args),
  },
  restore: {
    summary: "restore a backup, a tenant or selected keys to a point in time",
    run: async (args) => (await import("./backups/restore.ts")).restore(args),
  },
  status: {
    summary: "show the members, the leader, replication lag and health problems",
    run: async (args) => (await import("./status.ts")).status(args),
  },
  healthcheck: {
    summary: "check that the node on this machine answers, without a password",
    run: async (args) => (await import("./healthcheck.ts")).healthcheck(args),
  },
  add: adminCommand("add", "add a node to the cluster"),
  remove: adminCommand("remove", "remove a node from the cluster"),
  transfer: adminCommand("transfer", "transfer leadership to another node"),
  snapshot: adminCommand("snapshot", "take a snapshot and compact the log"),
  verify: {
    summary: "find damaged data, in a cluster or in a stopped node",
    run: async (args) => (await import("./verify.ts")).verify(args),
  },
  salvage: {
    summary: "copy the intact data of a damaged directory into a new one",
    run: async (args) => (await import("./salvage.ts")).salvage(args),
  },
  clear: adminCommand("clear", "clear the health problems that report lost writes"),
  resume: adminCommand("resume", "let a cluster that has stopped as a second cluster serve again"),
  certs: {
    summary: "create a TLS certificate authority and node certificates",
    run: async (args) => (await import("./certs/certs.ts")).certs(args),
  },
  recover: {
    summary: "create a new cluster from one node after losing the majority",
    run: async (args) => (await import("./recover.ts")).recover(args),
  },
  check: {
    summary: "check that a live cluster is linearizable, while nodes fail",
    run: async (args) => (await import("./check/check.ts")).check(args),
  },
  sim: {
    summary: "run deterministic cluster simulations with fault injection",
    run: async (args) => (await import("./sim.ts")).sim(args),
  },
  "image-command": {
    run: async (args) => {
      const { meansRedisServer } = await import("./serve/image_command.ts");
      return (await import("./serve/serve.ts")).serve(
        args,
        meansRedisServer(args),
        /* isVolume */ true,
      );
    },
  },
  "read-backup-for-node": {
    run: async () => (await import("../src/node/restores/reader.ts")).readForNode(),
  },
  version: {
    summary: "print the version",
    run: async (args) => (await import("./version.ts")).version(args),
  },
};

const HELP_ARGUMENTS = ["-h", "--help", "help"];
const VERSION_ARGUMENTS = ["-v", "-V", "--version"];

/**
 * Runs `balsa` with these arguments and returns the exit code. Prints usage errors to stderr and
 * returns 2.
 */
export async function runCommandLine(args: readonly string[]): Promise<number> {
  for (const line of envFileWarnings()) console.error(`balsa: ${line}`);
  try {
    return await dispatch([...calledName(), ...args]);
  } catch (error) {
    if (error instanceof HelpRequest) {
      console.log(error.message);
      return 0;
    }
    if (!(error instanceof UsageError) && !isFileError(error)) throw error;
    console.error(`balsa: ${error.message}`);
    return error instanceof UsageError ? 2 : 1;
  }
}

/** Whether a command line runs a node in this process. */
export function isServing(args: readonly string[]): boolean {
  const [first] = [...calledName(), ...args];
  return impliesServe(first) || /^(serve|image-command|(redis|valkey)-server)$/.test(first);
}

function impliesServe(first: string | undefined): boolean {
  return first === undefined || first.startsWith("-") || isConfigPath(first);
}

/** The name by which the executable or script was called, if it is that of another program. */
function calledName(): readonly string[] {
  // When a node spawns this executable, it passes the command explicitly.
  if (/^(redis-server|read-backup-for-node)$/.test(process.argv[2] ?? "")) return [];
  return [process.argv0, process.argv[1]]
    .map((path = "") => basename(path).replace(/\.exe$/i, ""))
    .filter((name) => Object.hasOwn(REPLACED_PROGRAMS, name)).slice(0, 1);
}

/** Whether this is a file system error. Its message names the file and the reason. */
function isFileError(error: unknown): error is Error {
  return error instanceof Error && "syscall" in error && "path" in error;
}

async function dispatch(args: readonly string[]): Promise<number> {
  const [first, ...rest] = args;
  if (first !== undefined && HELP_ARGUMENTS.includes(first)) {
    if (rest.length > 0) return dispatch([rest[0], "--help"]);
    console.log(usage());
    return 0;
  }
  if (first !== undefined && VERSION_ARGUMENTS.includes(first)) return SUBCOMMANDS.version.run([]);
  if (impliesServe(first)) return SUBCOMMANDS.serve.run(args);
  if (Object.hasOwn(REPLACED_PROGRAMS, first)) return REPLACED_PROGRAMS[first].run(rest);
  if (Object.hasOwn(SUBCOMMANDS, first)) {
    if (first !== "serve" && first !== "dev") await warnOfMisspeltVariables();
    return SUBCOMMANDS[first].run(rest);
  }
  const guess = nearest(first, Object.keys(SUBCOMMANDS));
  const hint = guess === undefined ? "balsa --help lists the commands" : `did you mean ${guess}?`;
  throw new UsageError(`unknown command ${JSON.stringify(first)} (${hint})`);
}

/**
 * Warns of misspelt BALSA_… variables. A node does this in its log, also for names that resemble no
 * setting.
 */
async function warnOfMisspeltVariables(): Promise<void> {
  if (!Object.keys(process.env).some((name) => /^balsa_/i.test(name))) return;
  const { describeUnknown, unknownVariables } = await import("./environment.ts");
  for (const variable of unknownVariables(process.env)) {
    if (variable.meant !== undefined) console.error(`balsa: ${describeUnknown(variable)}`);
  }
}

function usage(): string {
  const rows = Object.entries(SUBCOMMANDS)
    .filter(([, { summary }]) => summary !== undefined)
    .map(([name, subcommand]) => `  balsa ${name.padEnd(12)} ${subcommand.summary}`);
  return [
    "Balsa: a Redis-compatible key-value server that survives the loss of a machine.",
    "",
    "Usage: balsa [COMMAND] [FLAGS]",
    "",
    ...rows,
    "",
    "balsa COMMAND --help shows the flags of a command. Under the names redis-server, redis-cli,",
    "valkey-server and valkey-cli, or with one as COMMAND, Balsa takes their command lines.",
  ].join("\n");
}
