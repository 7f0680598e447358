import { randomBytes } from "node:crypto";
import { copyFileSync, existsSync, mkdirSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { isWildcard } from "../../src/base/wildcard.ts";
import { DAYS_DEFAULT, ownerOf } from "../certs/certs.ts";
import { CertificateFolder, type Owner } from "../certs/folder.ts";
import type { FlagTable } from "../flag.ts";
import { flagHelp, parseCommandLine } from "../flags.ts";
import { isLoopback, parseAddress } from "../peer_address.ts";
import { SERVE_FLAGS, VOTERS_MAX } from "../serve/flags.ts";
import { UsageError } from "../usage_error.ts";
import * as kinds from "../value_kinds.ts";
import {
  CERTIFICATES,
  type ClusterPlan,
  configText,
  ENVIRONMENT_TEXT,
  nextSteps,
} from "./texts.ts";

const INIT_FLAGS = {
  nodes: {
    kind: kinds.name("HOST,…"),
    help: "the address or name of each machine, as nodes and clients reach it",
    isRepeatable: true,
  },
  out: { kind: kinds.name("DIR"), help: "output directory, new or empty" },
  "backup-to": SERVE_FLAGS["backup-to"],
} as const satisfies FlagTable;

const SECRET_BYTES = 24;

/** `balsa init`. Returns the exit code. */
export async function init(args: readonly string[]): Promise<number> {
  const { settings, positionals, help } = parseCommandLine(INIT_FLAGS, { args, mixed: true });
  if (help) {
    console.log(initHelp());
    return 0;
  }
  const { nodes, out } = settings;
  if (nodes === undefined || out === undefined || positionals.length > 0) {
    throw new UsageError("init takes --nodes A,B,C, with commas and no blanks, and --out DIR");
  }
  const plan: ClusterPlan = {
    nodes: nodesOf(nodes),
    password: randomBytes(SECRET_BYTES).toString("hex"),
    secret: randomBytes(SECRET_BYTES).toString("hex"),
    backupTo: settings["backup-to"],
  };
  if (existsSync(out) && readdirSync(out).length > 0) {
    throw new UsageError(`${out} is not empty, and init overwrites nothing: name a new directory`);
  }
  await writeFolders(out, plan);
  if (plan.nodes.length < 3) {
    console.error("balsa: it takes three nodes to survive the loss of one");
  }
  console.log(nextSteps(out, plan));
  return 0;
}

function initHelp(): string {
  return [
    "Usage: balsa init --nodes A,B,C --out DIR",
    "",
    "Prepares a cluster with a password and TLS. Writes a folder for each node, with its settings,",
    "secrets and certificates, and prints the next steps. It overwrites nothing.",
    "",
    flagHelp(INIT_FLAGS),
  ].join("\n");
}

function nodesOf(list: string): readonly Owner[] {
  const nodes = list.toLowerCase().split(/[\s,]+/).filter(Boolean).map(nodeOf);
  if (nodes.length === 0 || nodes.length > VOTERS_MAX) {
    throw new UsageError(`--nodes takes 1 to ${VOTERS_MAX} machines, usually 3`);
  }
  const hosts = nodes.map(({ hosts }) => hosts[0]);
  const twice = hosts.find((host, i) => hosts.indexOf(host) !== i);
  if (twice !== undefined) {
    throw new UsageError(`--nodes has ${twice} twice: for a cluster on one machine, run balsa dev`);
  }
  if (hosts.some(isLoopback) && !hosts.every(isLoopback)) {
    throw new UsageError(`--nodes: other machines cannot reach ${hosts.find(isLoopback)}`);
  }
  return nodes;
}

function nodeOf(text: string): Owner {
  if (parseAddress(text) !== undefined) {
    throw new UsageError(`--nodes: ${text} has a port: leave it out, and set ports in balsa.conf`);
  }
  const node = ownerOf(text, "--nodes");
  const [host] = node.hosts;
  if (isWildcard(host) || host.includes("*") || !URL.canParse(`http://${node.name}`)) {
    throw new UsageError(`--nodes: ${text} is not the address of a machine`);
  }
  if (node.name === CERTIFICATES) {
    throw new UsageError(`--nodes: the name ${text} is reserved: use its full name or address`);
  }
  return node;
}

/** After a failure, removes what it has written. */
async function writeFolders(out: string, plan: ClusterPlan): Promise<void> {
  mkdirSync(out, { recursive: true, mode: 0o700 });
  const made: string[] = [];
  const makeFolder = (name: string): string => {
    mkdirSync(join(out, name), { mode: 0o700 });
    made.push(join(out, name));
    return join(out, name);
  };
  try {
    const certificates = new CertificateFolder(makeFolder(CERTIFICATES), Date.now());
    const authority = await certificates.makeAuthority();
    for (const node of plan.nodes) {
      const folder = makeFolder(node.name);
      await certificates.certify(authority, node, DAYS_DEFAULT);
      for (const file of ["ca.pem", `${node.name}.pem`, `${node.name}.key`]) {
        copyFileSync(join(out, CERTIFICATES, file), join(folder, file));
      }
      writeFileSync(join(folder, "balsa.conf"), configText(node, plan), { mode: 0o600 });
      writeFileSync(join(folder, "balsa.env"), ENVIRONMENT_TEXT, { mode: 0o600 });
    }
  } catch (error) {
    for (const folder of made) rmSync(folder, { recursive: true, force: true });
    throw error;
  }
}
