// The clients of docs/sentinel.md, and the clusters that they are used with.
import { spawnSync } from "node:child_process";
import { join } from "node:path";
import { hasProgram, ROOT } from "../harness.ts";

export const PROGRAMS = join(ROOT, "test/system/client_faults/programs");
const PYTHON = process.env.BALSA_PYTHON ?? "/usr/bin/python3";
const DOTNET_CLIENT = process.env.BALSA_DOTNET_CLIENT ?? "";

/**
 * A client's processes print `done START` for each write or job, with the Unix time in milliseconds
 * at which the application sent it, and `failed ERROR` for each that it could not send.
 */
export interface Client {
  readonly name: string;
  readonly commands: readonly (readonly string[])[];
  readonly isInstalled: () => boolean;
}

export interface Setup {
  readonly name: string;
  readonly flags: readonly string[];
  readonly hasProxy?: boolean;
  /** The manual advises against it, so it runs only if `--setup` names it. */
  readonly isDiscouraged?: boolean;
  readonly clients: readonly Client[];
}

function succeeds(program: string, ...args: string[]): () => boolean {
  return () => spawnSync(program, args).status === 0;
}

function javascript(name: string): Client {
  const commands = [["node", join(PROGRAMS, "clients.mjs"), name]];
  return { name, commands, isInstalled: () => hasProgram("node") };
}

function python(name: string, module: string, ...commands: string[][]): Client {
  const isInstalled = succeeds(PYTHON, "-c", `import redis, ${module}`);
  return { name, commands: commands.map((words) => [PYTHON, "-m", ...words]), isInstalled };
}

const SIDEKIQ_APP = join(PROGRAMS, "sidekiq_app.rb");
const FOR_SENTINEL_AND_PROXY: readonly Client[] = [
  javascript("ioredis"),
  javascript("ioredis-listeners"),
  javascript("bullmq"),
  {
    name: "sidekiq",
    commands: [["sidekiq", "-r", SIDEKIQ_APP, "-c", "4"], ["ruby", SIDEKIQ_APP]],
    isInstalled: succeeds("sidekiq", "--version"),
  },
  python("celery", "celery", [
    "celery",
    "-A",
    "celery_app",
    "worker",
    "-c",
    "1",
    "--without-mingle",
    "--without-gossip",
  ], ["celery_app"]),
  python("rq", "rq", ["rq_app", "work"], ["rq_app", "send"]),
];
const STACK_EXCHANGE: Client = {
  name: "stackexchange",
  commands: [[DOTNET_CLIENT]],
  isInstalled: () => DOTNET_CLIENT !== "",
};

export const SETUPS: readonly Setup[] = [
  {
    name: "direct",
    flags: [],
    clients: [
      ...FOR_SENTINEL_AND_PROXY,
      javascript("node-redis"),
      javascript("ioredis-cluster"),
      python("redis-py", "redis.sentinel", ["redis_py"]),
      {
        name: "phpredis",
        commands: [["php", join(PROGRAMS, "phpredis.php")]],
        isInstalled: succeeds("php", "-r", "exit(class_exists('RedisSentinel') ? 0 : 1);"),
      },
    ],
  },
  {
    name: "haproxy",
    flags: ["--always-master"],
    hasProxy: true,
    clients: [...FOR_SENTINEL_AND_PROXY, javascript("glide")],
  },
  { name: "sentinel-port", flags: ["--sentinel-port", "26379"], clients: [STACK_EXCHANGE] },
  {
    name: "always-master",
    flags: ["--sentinel-port", "26379", "--always-master"],
    isDiscouraged: true,
    clients: [STACK_EXCHANGE],
  },
];
