import { Buffer } from "node:buffer";
import { randomBytes } from "node:crypto";
import * as fs from "node:fs";
import { join } from "node:path";
import { hostPort } from "../../src/runtime/addresses.ts";
import { readTextFile } from "../../src/runtime/text_file.ts";
import { CertificateFolder, DAYS_DEFAULT } from "../certs/folder.ts";
import { type FlagTable, parseCommandLine } from "../flags.ts";
import { readKeys } from "../serve/backup_config.ts";
import { SERVE_FLAGS, VOTERS_MAX } from "../serve/flags.ts";
import { UsageError } from "../usage_error.ts";
import * as kinds from "../value_kinds.ts";
import { CERTIFICATES, ClusterFolder, NODE_FILE, PROXY_FILE } from "../certs/cluster_folder.ts";
import {
  addressesOf,
  addressList,
  DEFAULT_PORTS,
  machineOf,
  type PlannedNode,
  planNodes,
  type Ports,
  readPlannedNode,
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
  "add-proxy": {
    kind: kinds.name("HOST[:PORT]"),
    help: "write the folder of the proxy on an application's machine",
  },
  port: { kind: PORT, help: "RESP port where HOST has none", defaultText: "6379" },
  "https-port": { kind: PORT, help: "HTTPS port", defaultText: "8443, moved with the RESP port" },
  "peer-port": { kind: PORT, help: "port for other nodes", defaultText: "RESP port + 10000" },
  "backup-to": SERVE_FLAGS["backup-to"],
  "backup-key-file": { ...SERVE_FLAGS["backup-key-file"], defaultText: "a new key" },
} as const satisfies FlagTable;

const SECRET_BYTES = 24;
const BACKUP_KEY_BYTES = 32;
const ENVIRONMENT_FILE = "balsa.env";
/** The default port of a proxy on a machine where a node already uses 6379. */
const PROXY_PORT_BESIDE_NODE = 7379;
/** Offsets from a proxy's RESP port to its HTTP port. 8080 is often taken by the application. */
const PROXY_HTTP_OFFSETS = [2000, -2000];

const HELP = `Usage: balsa init --out DIR --nodes A,B,C
       balsa init --out DIR --add-node HOST
       balsa init --out DIR --add-proxy HOST

Prepares a cluster with a password and TLS. Writes a folder for each machine, with its
settings and certificates, and prints the next steps. It replaces no folder.
balsa certs --out DIR --renew renews the certificates in all of them.`;

/** `balsa init`. Returns the exit code. */
export async function init(args: readonly string[]): Promise<number> {
  const { settings, positionals } = parseCommandLine(INIT_FLAGS, {
    args,
    mixed: true,
    helpText: HELP,
  });
  const { nodes, out, "add-node": node, "add-proxy": proxy, "backup-to": backupTo } = settings;
  const tasks = [nodes, node, proxy].filter((each) => each !== undefined);
  if (tasks.length !== 1 || out === undefined || positionals.length > 0) {
    throw new UsageError(
      "init takes --out DIR, and one of --nodes A,B,C (with commas and no blanks), " +
        "--add-node HOST and --add-proxy HOST",
    );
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
  if (node !== undefined) await addNodes(cluster, node, ports);
  if (proxy !== undefined) addProxy(cluster, proxy, ports);
  return 0;
}

/** Creates the folders of a new cluster. After a failure, removes what it has written. */
async function createCluster(
  out: string,
  nodes: readonly PlannedNode[],
  { backupTo, backupKey }: { readonly backupTo?: string; readonly backupKey: string },
): Promise<void> {
  if (nodes.length === 0 || nodes.length > VOTERS_MAX) {
    throw new UsageError(`--nodes takes 1 to ${VOTERS_MAX} machines, usually 3`);
  }
  if (fs.existsSync(out) && fs.readdirSync(out).length > 0) {
    throw new UsageError(
      `${out} is not empty, and init overwrites nothing: name a new directory, or use --add-node`,
    );
  }
  const newSecret = () => randomBytes(SECRET_BYTES).toString("hex");
  const plan = { nodes, password: newSecret(), secret: newSecret(), backupTo };
  fs.mkdirSync(out, { recursive: true, mode: 0o700 });
  fs.mkdirSync(join(out, CERTIFICATES), { mode: 0o700 });
  try {
    await new CertificateFolder(join(out, CERTIFICATES), Date.now()).makeAuthority();
    for (const node of nodes) {
      const config = texts.configText(node, plan);
      await writeNode(out, node, { config, environment: texts.ENVIRONMENT_TEXT, backupKey });
    }
  } catch (error) {
    for (const name of [CERTIFICATES, ...nodes.map((node) => node.name)]) {
      fs.rmSync(join(out, name), { recursive: true, force: true });
    }
    throw error;
  }
  if (nodes.length < 3) console.error("balsa: it takes three nodes to survive the loss of one");
  console.log(texts.nextSteps(out, plan));
}

/** Adds folders for more nodes. They copy the first node's settings, which may have been edited. */
async function addNodes(
  cluster: ClusterFolder,
  list: string,
  ports: Partial<Ports>,
): Promise<void> {
  const members = cluster.nodes.map(readPlannedNode);
  const added = planNodes({ list, flag: "--add-node" }, ports, members);
  if (added.length === 0) throw new UsageError("--add-node needs the address of a machine");
  const [templateConfig, environment] = [NODE_FILE, ENVIRONMENT_FILE]
    .map((file) => readTextFile(join(cluster.nodes[0], file)));
  const keyFile = join(cluster.nodes[0], texts.BACKUP_KEY_FILE);
  const backupKey = fs.existsSync(keyFile) ? fs.readFileSync(keyFile) : undefined;
  for (const node of added) {
    const config = texts.addedConfigText(node, members, templateConfig);
    const folder = await writeNode(cluster.path, node, { config, environment, backupKey });
    console.log(`${folder}  for ${node.host}: start it like the others, and it joins them`);
  }
  // A running proxy discovers the members, but a starting proxy must reach one of these nodes.
  const nodes = `--nodes ${addressList([...members, ...added], "resp")}`;
  for (const file of cluster.proxies.map((folder) => join(folder, PROXY_FILE))) {
    fs.writeFileSync(file, readTextFile(file).replace(/--nodes (?!dns:)[^\s"']+/, nodes));
    console.log(`${file}  is updated, for the proxy's next start`);
  }
}

function addProxy(cluster: ClusterFolder, text: string, ports: Partial<Ports>): void {
  if (ports.https !== undefined || ports.peer !== undefined) {
    throw new UsageError("--https-port and --peer-port: only for nodes");
  }
  const nodes = cluster.nodes.map(readPlannedNode);
  const { name, host, port: given = ports.resp } = machineOf(text, "--add-proxy");
  const isFree = (port: number) =>
    port > 0 && port <= PORT_MAX && !nodes.flatMap(addressesOf).includes(hostPort(host, port));
  const candidates = given === undefined ? [DEFAULT_PORTS.resp, PROXY_PORT_BESIDE_NODE] : [given];
  const resp = candidates.find(isFree);
  const http = resp && PROXY_HTTP_OFFSETS.map((offset) => resp + offset).find(isFree);
  if (!resp || !http) throw new UsageError("--add-proxy: a node has that port: name another");
  const folder = unusedPath(cluster.path, `proxy-${name}`);
  fs.mkdirSync(folder);
  fs.copyFileSync(join(cluster.certificates, "ca.pem"), join(folder, "ca.pem"));
  fs.writeFileSync(join(folder, PROXY_FILE), texts.proxyText(nodes, { resp, http }));
  // Make the files world-readable whatever the umask is, because the proxy runs as its own user.
  fs.chmodSync(folder, 0o755);
  for (const file of fs.readdirSync(folder)) fs.chmodSync(join(folder, file), 0o644);
  console.log([
    `${folder}  for the proxy on ${host}`,
    "",
    "Install it there as /etc/balsa-proxy, for balsa-proxy.service. Or run in the folder:",
    `  balsa proxy ${texts.proxyFlags(nodes, { resp, http }, "ca.pem")}`,
    `Applications connect to redis://default:PASSWORD@127.0.0.1:${resp}.`,
    `Its /health and /metrics are at http://127.0.0.1:${http}.`,
  ].join("\n"));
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
  return folder;
}

function unusedPath(out: string, name: string): string {
  const path = join(out, name);
  if (fs.existsSync(path)) throw new UsageError(`${path} exists: use it, or delete it first`);
  return path;
}
