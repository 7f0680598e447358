import { Buffer } from "node:buffer";
import { randomBytes } from "node:crypto";
import * as fs from "node:fs";
import { join } from "node:path";
import { readTextFile } from "../../src/runtime/text_file.ts";
import { CertificateFolder, DAYS_DEFAULT } from "../certs/folder.ts";
import { type FlagTable, parseCommandLine, switchFlag } from "../flags.ts";
import { readKeys } from "../serve/backup_config.ts";
import { SERVE_FLAGS, VOTERS_MAX } from "../serve/flags.ts";
import { UsageError } from "../usage_error.ts";
import * as kinds from "../value_kinds.ts";
import {
  CERTIFICATES,
  ClusterFolder,
  INSTALL_FILE,
  MONITORING,
  NODE_FILE,
  PROXY_FILE,
} from "../certs/cluster_folder.ts";
import { deployFiles } from "./deploy_files.ts";
import { writeMonitoring, writeTargets } from "./monitoring.ts";
import {
  addressList,
  machineOf,
  type PlannedNode,
  planNodes,
  planProxy,
  type Ports,
  readWrittenNode,
  shardOf,
  type WrittenNode,
} from "./plan.ts";
import * as texts from "./texts.ts";
import { PORT_MAX } from "../peer_address.ts";

const PORT = kinds.integer("PORT", 1, PORT_MAX);

const INIT_FLAGS = {
  nodes: {
    kind: kinds.name("HOST[:PORT],…"),
    help: "the address or name of each machine, as nodes and clients reach it",
    isRepeatable: true,
  },
  out: { kind: kinds.name("DIR"), help: "the cluster's directory; new or empty for --nodes" },
  "add-node": { kind: kinds.name("HOST[:PORT]"), help: "write the folder of a further node" },
  "shard-of": {
    kind: kinds.name("HOST[:PORT]"),
    help: "with --add-node and several shards: a node of the shard to join",
  },
  "add-shard": {
    kind: kinds.name("HOST[:PORT],…"),
    help: "write the folders of the nodes of a further shard",
    isRepeatable: true,
  },
  "add-proxy": {
    kind: kinds.name("HOST[:PORT]"),
    help: "write the folder of the proxy on an application's machine",
  },
  update: switchFlag("rewrite the units and the monitoring, and list only the present folders"),
  port: { kind: PORT, help: "RESP port where HOST has none", defaultText: "6379" },
  "https-port": { kind: PORT, help: "HTTPS port", defaultText: "8443, moved with the RESP port" },
  "peer-port": { kind: PORT, help: "port for other nodes", defaultText: "RESP port + 10000" },
  "backup-to": SERVE_FLAGS["backup-to"],
  "backup-key-file": { ...SERVE_FLAGS["backup-key-file"], defaultText: "a new key" },
} as const satisfies FlagTable;

const SECRET_BYTES = 24;
const BACKUP_KEY_BYTES = 32;
const ENVIRONMENT_FILE = "balsa.env";

const HELP = `Usage: balsa init --out DIR --nodes A,B,C
       balsa init --out DIR --add-node HOST [--shard-of HOST]
       balsa init --out DIR --add-shard D,E,F
       balsa init --out DIR --add-proxy HOST
       balsa init --out DIR --update

Prepares a cluster with a password and TLS. Writes a folder for each machine, with its
settings, certificates and systemd unit, and one for Prometheus and Grafana. Prints the next
steps. It replaces no folder. Run --update after an upgrade, or after deleting a folder.
balsa certs --out DIR --renew renews the certificates in all of them.`;

/** `balsa init`. Returns the exit code. */
export async function init(args: readonly string[]): Promise<number> {
  const { settings, positionals } = parseCommandLine(INIT_FLAGS, {
    args,
    mixed: true,
    helpText: HELP,
  });
  const { nodes, out, "add-node": node, "add-proxy": proxy, "backup-to": backupTo } = settings;
  const { "add-shard": shard, "shard-of": sibling, update } = settings;
  const tasks = [nodes, node, shard, proxy, update || undefined].filter((each) =>
    each !== undefined
  );
  if (tasks.length !== 1 || out === undefined || positionals.length > 0) {
    throw new UsageError(
      "init takes --out DIR, and one of --nodes A,B,C (with commas and no blanks), " +
        "--add-node HOST, --add-shard D,E,F, --add-proxy HOST and --update",
    );
  }
  if (sibling !== undefined && node === undefined) {
    throw new UsageError("--shard-of: only with --add-node");
  }
  const ports = { resp: settings.port, https: settings["https-port"], peer: settings["peer-port"] };
  const keyFile = settings["backup-key-file"];
  if (nodes !== undefined) {
    const keys = keyFile === undefined ? [randomBytes(BACKUP_KEY_BYTES)] : readKeys(keyFile);
    const backupKey = keys.map((key) => `${Buffer.from(key).toString("hex")}\n`).join("");
    const planned = planNodes({ list: nodes, flag: "--nodes" }, ports);
    await createCluster(out, planned, { backupTo, backupKey });
    return 0;
  }
  if (backupTo !== undefined) throw new UsageError("--backup-to: only with --nodes");
  if (keyFile !== undefined) throw new UsageError("--backup-key-file: only with --nodes");
  const cluster = ClusterFolder.find(out);
  if (cluster === undefined || cluster.nodes.length === 0) {
    throw new UsageError(`${out} lacks the folders that balsa init --nodes writes`);
  }
  if (node !== undefined) await addNodes(cluster, { list: node, sibling }, ports);
  if (shard !== undefined) await addShard(cluster, shard, ports);
  if (proxy !== undefined) addProxy(cluster, proxy, ports);
  if (update) updateFiles(cluster);
  updateLists(ClusterFolder.find(cluster.path)!);
  return 0;
}

/** Creates the folders of a new cluster. After a failure, removes what it has written. */
async function createCluster(
  out: string,
  nodes: readonly PlannedNode[],
  { backupTo, backupKey }: { readonly backupTo?: string; readonly backupKey: string },
): Promise<void> {
  checkVoters(nodes, "--nodes");
  if (fs.existsSync(out) && fs.readdirSync(out).length > 0) {
    throw new UsageError(
      `${out} is not empty, and init overwrites nothing: name a new directory, or use --add-node`,
    );
  }
  const newSecret = () => randomBytes(SECRET_BYTES).toString("hex");
  const [password, secret, metricsToken] = [newSecret(), newSecret(), newSecret()];
  const plan = { nodes, password, secret, metricsToken, backupTo };
  fs.mkdirSync(out, { recursive: true, mode: 0o700 });
  fs.mkdirSync(join(out, CERTIFICATES), { mode: 0o700 });
  try {
    await new CertificateFolder(join(out, CERTIFICATES), Date.now()).makeAuthority();
    for (const node of nodes) {
      const config = texts.configText(node, plan);
      await writeNode(out, node, { config, environment: texts.ENVIRONMENT_TEXT, backupKey });
    }
    writeMonitoring(ClusterFolder.find(out)!, nodes);
  } catch (error) {
    for (const name of [CERTIFICATES, MONITORING, ...nodes.map((node) => node.name)]) {
      fs.rmSync(join(out, name), { recursive: true, force: true });
    }
    throw error;
  }
  console.log(texts.nextSteps(out, plan));
}

function checkVoters({ length }: readonly PlannedNode[], flag: string): void {
  if (length === 0 || length > VOTERS_MAX) {
    throw new UsageError(`${flag} takes 1 to ${VOTERS_MAX} machines, usually 3`);
  }
  if (length < 3) console.error("balsa: it takes three nodes to survive the loss of one");
}

/** Adds folders for more nodes of the only shard, or of the shard of the node `sibling`. */
async function addNodes(
  cluster: ClusterFolder,
  { list, sibling }: { readonly list: string; readonly sibling: string | undefined },
  ports: Partial<Ports>,
): Promise<void> {
  const nodes = cluster.nodes.map(readWrittenNode);
  const members = shardOf(sibling === undefined ? nodes[0] : findNode(nodes, sibling), nodes);
  const hasShards = members.length < nodes.length && nodes.some((each) => each.isFutureShard);
  if (sibling === undefined && hasShards) {
    throw new UsageError("the cluster has several shards: name a node of one with --shard-of HOST");
  }
  const added = planNodes({ list, flag: "--add-node" }, ports, nodes);
  if (added.length === 0) throw new UsageError("--add-node needs the address of a machine");
  await writeCopies(
    cluster,
    added,
    members[0],
    (node, template) => texts.addedConfigText(node, hasShards ? members : nodes, template),
  );
  console.log("Start each like the others, and it joins them.");
}

function findNode(nodes: readonly WrittenNode[], text: string): WrittenNode {
  const { host, port } = machineOf(text, "--shard-of");
  const found = nodes.filter((each) =>
    each.host === host && (port ?? each.ports.resp) === each.ports.resp
  );
  if (found.length === 1) return found[0];
  throw new UsageError(`--shard-of: must be one of ${addressList(nodes, "resp")}`);
}

/** Adds folders for the nodes of a further shard. */
async function addShard(
  cluster: ClusterFolder,
  list: string,
  ports: Partial<Ports>,
): Promise<void> {
  const nodes = cluster.nodes.map(readWrittenNode);
  const added = planNodes({ list, flag: "--add-shard" }, ports, nodes);
  checkVoters(added, "--add-shard");
  // Any other shard may not have been added yet.
  const member = nodes.find((each) => !each.isFutureShard) ?? nodes[0];
  await writeCopies(
    cluster,
    added,
    member,
    (node, template) => texts.shardConfigText(node, added, template),
  );
  console.log(texts.shardSteps(added, member));
}

/** Writes folders with the secrets and settings of `model`, which may have been edited. */
async function writeCopies(
  cluster: ClusterFolder,
  nodes: readonly PlannedNode[],
  model: WrittenNode,
  configOf: (node: PlannedNode, template: string) => string,
): Promise<void> {
  for (const { name } of nodes) unusedPath(cluster.path, name);
  const [template, environment] = [NODE_FILE, ENVIRONMENT_FILE]
    .map((file) => readTextFile(join(model.folder, file)));
  const keyFile = join(model.folder, texts.BACKUP_KEY_FILE);
  const backupKey = fs.existsSync(keyFile) ? fs.readFileSync(keyFile) : undefined;
  for (const node of nodes) {
    const config = configOf(node, template);
    const folder = await writeNode(cluster.path, node, { config, environment, backupKey });
    console.log(`${folder}  for ${node.host}`);
  }
}

function addProxy(cluster: ClusterFolder, text: string, ports: Partial<Ports>): void {
  if (ports.https !== undefined || ports.peer !== undefined) {
    throw new UsageError("--https-port and --peer-port: only for nodes");
  }
  const nodes = cluster.nodes.map(readWrittenNode);
  const proxy = planProxy(text, ports.resp, nodes);
  const folder = unusedPath(cluster.path, proxy.name);
  fs.mkdirSync(folder);
  fs.copyFileSync(join(cluster.certificates, "ca.pem"), join(folder, "ca.pem"));
  fs.writeFileSync(join(folder, PROXY_FILE), texts.proxyText(nodes, proxy));
  writeService(folder, "balsa-proxy.service");
  // Make the files world-readable whatever the umask is, because the proxy runs as its own user.
  fs.chmodSync(folder, 0o755);
  for (const file of ["ca.pem", PROXY_FILE]) fs.chmodSync(join(folder, file), 0o644);
  console.log(texts.proxySteps(folder, nodes, proxy));
}

/** Replaces the files that are the same for every cluster with those of this release. */
function updateFiles(cluster: ClusterFolder): void {
  for (const folder of cluster.nodes) writeService(folder, "balsa.service");
  for (const folder of cluster.proxies) writeService(folder, "balsa-proxy.service");
  console.log(`${cluster.path}  has the units of this release`);
  if (writeMonitoring(cluster, cluster.nodes.map(readWrittenNode))) return;
  console.error(
    `balsa: for monitoring, set the same metrics-token in each ${NODE_FILE}, and repeat --update`,
  );
}

/** Gives the proxies and Prometheus the addresses of the machines that have a folder. */
function updateLists(cluster: ClusterFolder): void {
  const nodes = cluster.nodes.map(readWrittenNode);
  // A running proxy discovers the members, but a starting proxy must reach one of these nodes.
  const flag = `--nodes ${addressList(nodes, "resp")}`;
  for (const file of cluster.proxies.map((folder) => join(folder, PROXY_FILE))) {
    const former = readTextFile(file);
    const text = former.replace(/--nodes (?!dns:)[^\s"']+/, flag);
    if (text === former) continue;
    fs.writeFileSync(file, text);
    console.log(`${file}  is updated, for the proxy's next start`);
  }
  if (!fs.existsSync(cluster.scrapeFiles)) return;
  writeTargets(cluster, nodes);
  console.log(`${cluster.scrapeFiles}  is updated, for Prometheus`);
}

/** Writes a unit, and the script that installs it with the other files of the folder. */
function writeService(folder: string, unit: "balsa.service" | "balsa-proxy.service"): void {
  const files = deployFiles();
  fs.writeFileSync(join(folder, unit), files[unit]);
  fs.writeFileSync(join(folder, INSTALL_FILE), files[INSTALL_FILE], { mode: 0o755 });
}

/** The contents of a node's files. The folders of earlier releases have no key for backups. */
interface NodeFiles {
  readonly config: string;
  readonly environment: string;
  readonly backupKey: string | Uint8Array | undefined;
}

/** Issues a node's certificate, and writes its folder. Returns the folder's path. */
async function writeNode(
  out: string,
  node: PlannedNode,
  { config, environment, backupKey }: NodeFiles,
): Promise<string> {
  const folder = unusedPath(out, node.name);
  const certificates = new CertificateFolder(join(out, CERTIFICATES), Date.now());
  await certificates.certify(await certificates.readAuthority(), node, DAYS_DEFAULT);
  fs.mkdirSync(folder, { mode: 0o700 });
  for (const file of ["ca.pem", `${node.name}.pem`, `${node.name}.key`]) {
    fs.copyFileSync(join(out, CERTIFICATES, file), join(folder, file));
  }
  fs.writeFileSync(join(folder, NODE_FILE), config, { mode: 0o600 });
  fs.writeFileSync(join(folder, ENVIRONMENT_FILE), environment, { mode: 0o600 });
  if (backupKey !== undefined) {
    fs.writeFileSync(join(folder, texts.BACKUP_KEY_FILE), backupKey, { mode: 0o600 });
  }
  writeService(folder, "balsa.service");
  return folder;
}

function unusedPath(out: string, name: string): string {
  const path = join(out, name);
  if (fs.existsSync(path)) throw new UsageError(`${path} exists: use it, or delete it first`);
  return path;
}
