// What `balsa init` writes and prints.
import { isIP } from "node:net";
import { join } from "node:path";
import { editDirectives, formatDirectiveValue } from "../directives.ts";
import { isLoopback } from "../peer_address.ts";
import { CERTIFICATES, INSTALL_FILE, MONITORING, NODE_FILE } from "../certs/cluster_folder.ts";
import {
  addressList,
  type PlannedNode,
  type PlannedProxy,
  type Ports,
  PROXY_HOST_COMMENT,
  type WrittenNode,
} from "./plan.ts";

/** A new cluster. */
export interface ClusterPlan {
  readonly nodes: readonly PlannedNode[];
  readonly password: string;
  readonly secret: string;
  readonly metricsToken: string;
  readonly backupTo: string | undefined;
}

/** The file with the key of the backups, in the folder of each node. */
export const BACKUP_KEY_FILE = "backup.key";

/** The content of balsa.env. */
export const ENVIRONMENT_TEXT = `# The environment of the systemd unit. Credentials for S3 go here.
BALSA_CONFIG=/etc/balsa/balsa.conf
`;

/** The content of a node's balsa.conf. */
export function configText({ name, host, ports }: PlannedNode, plan: ClusterPlan): string {
  const { nodes, password, secret, metricsToken, backupTo } = plan;
  const location = backupTo === undefined ? "s3://BUCKET/PREFIX" : formatDirectiveValue(backupTo);
  const commentMark = backupTo === undefined ? "# " : "";
  return `# The settings of ${host}, for balsa serve --config. This file has secrets.

# This node
host ${listenHost(host)}
advertise ${host}
tls-cert-file ${name}.pem
tls-key-file ${name}.key

# Clients, with TLS only
password ${password}
port 0
tls-port ${ports.resp}
http-port 0
https-port ${ports.https}
tls-auth-clients no
always-master yes

# Prometheus, which can read only the metrics with this token
metrics-token ${metricsToken}

# The cluster
peer-port ${ports.peer}
join ${addressList(nodes, "peer")}
bootstrap-expect ${nodes.length}
cluster-secret ${secret}
tls-peers required
tls-ca-cert-file ca.pem

# Backups, to the same location on every node. They cannot be read without the key.
${commentMark}backup-to ${location}
${commentMark}backup-key-file ${BACKUP_KEY_FILE}
`;
}

/** The balsa.conf of an added node: a member's file, `template`, with the new node's addresses. */
export function addedConfigText(
  { name, host, ports }: PlannedNode,
  members: readonly PlannedNode[],
  template: string,
): string {
  const nodeSettings = {
    "host": listenHost(host),
    "advertise": host,
    "tls-cert-file": `${name}.pem`,
    "tls-key-file": `${name}.key`,
    "tls-port": `${ports.resp}`,
    "https-port": `${ports.https}`,
    "peer-port": `${ports.peer}`,
    "join": addressList(members, "peer"),
  };
  return editDirectives(template, new Map(Object.entries(nodeSettings)))
    .replace(/(?<=^# The settings of )[^,]+/, host)
    .replace(/^[ \t]*(bootstrap-expect|prefer-leader|replica|feed-from)\s.*\n/gim, "");
}

/** The balsa.conf of a node of a further shard, which consists of `nodes`. */
export function shardConfigText(
  node: PlannedNode,
  nodes: readonly PlannedNode[],
  template: string,
): string {
  const text = addedConfigText(node, nodes, template)
    .replace(/^[ \t]*(future-shard|replicaof|slaveof)\s.*\n/gim, "");
  return `${text}
# A further shard, which serves no keys until balsa shard add
bootstrap-expect ${nodes.length}
future-shard yes
`;
}

function listenHost(host: string): string {
  if (isLoopback(host)) return host;
  return isIP(host) === 4 ? "0.0.0.0" : "*";
}

/** The flags of a proxy, with the path of its CA. */
function proxyFlags(nodes: readonly PlannedNode[], { ports }: PlannedProxy, ca: string): string {
  return `--nodes ${addressList(nodes, "resp")} --port ${ports.resp} --http-port ${ports.http} ` +
    `--tls --cacert ${ca}`;
}

/** The content of proxy.env. */
export function proxyText(nodes: readonly PlannedNode[], proxy: PlannedProxy): string {
  const { host, ports } = proxy;
  return `# The environment of balsa-proxy.service. This folder has no secrets.
PROXY_FLAGS="${proxyFlags(nodes, proxy, "/etc/balsa-proxy/ca.pem")}"

# With several shards: one port for each, from this one on, for Cluster clients
BALSA_PROXY_SHARD_PORT=${ports.shards}

${PROXY_HOST_COMMENT}${host}
BALSA_PROXY_METRICS_HOST="${listenHost(host)}"
BALSA_PROXY_METRICS_PORT=${ports.metrics}
`;
}

/** What to do with the folder of a proxy. */
export function proxySteps(
  folder: string,
  nodes: readonly PlannedNode[],
  proxy: PlannedProxy,
): string {
  const { host, ports } = proxy;
  return [
    `${folder}  for the proxy on ${host}`,
    "",
    "Copy it to that machine, and run in it:",
    `  sudo bash ${INSTALL_FILE} [EXECUTABLE]`,
    "or, without systemd:",
    `  balsa proxy ${proxyFlags(nodes, proxy, "ca.pem")} \\`,
    `    --shard-port ${ports.shards} --metrics-host "${listenHost(host)}" ` +
    `--metrics-port ${ports.metrics}`,
    `Applications connect to redis://default:PASSWORD@127.0.0.1:${ports.resp}.`,
    `Open port ${ports.metrics} to Prometheus: it has /metrics and /health.`,
  ].join("\n");
}

/** The steps that start the nodes of a new cluster or shard. */
function startSteps(nodes: readonly PlannedNode[]): string[] {
  const portList = (port: keyof Ports) =>
    [...new Set(nodes.map(({ ports }) => ports[port]))].join(", ");
  return [
    `1. Copy each folder to its machine. Open port ${portList("peer")} between all nodes, and`,
    `   ${portList("resp")} and ${portList("https")} to clients.`,
    "2. In the folder, on each machine:",
    `     sudo bash ${INSTALL_FILE} [EXECUTABLE]`,
    "   or, without systemd:",
    `     balsa serve --config ${NODE_FILE}`,
  ];
}

/** What to do with the folders of a further shard. `member` is a node of the running cluster. */
export function shardSteps(nodes: readonly PlannedNode[], member: WrittenNode): string {
  const config = `--config ${shellWord(join(member.folder, NODE_FILE))}`;
  return [
    "",
    "Next steps:",
    "",
    ...startSteps(nodes),
    "3. When all run, on this machine:",
    `     balsa shard add ${addressList(nodes.slice(0, 1), "resp")} ${config}`,
    "4. Move tenants to the shard. Without --keep-whole, this also spreads the default tenant:",
    `     balsa shard rebalance --keep-whole ${config}`,
  ].join("\n");
}

/** What to do with the folders in `out`. It shows no secret. */
export function nextSteps(out: string, { nodes, backupTo }: ClusterPlan): string {
  const firstAddress = addressList(nodes.slice(0, 1), "resp");
  return [
    ...nodes.map(({ name, host }) => `${join(out, name)}  for ${host}`),
    `${join(out, MONITORING)}  for Prometheus and Grafana: scrape jobs, alerts and a dashboard`,
    `${join(out, CERTIFICATES)}  the CA, to renew and add certificates; keep it off the nodes`,
    "",
    "Next steps (see docs/first-cluster.md):",
    "",
    ...startSteps(nodes),
    "3. When all run, on this machine:",
    `     balsa status --check --config ${shellWord(join(out, nodes[0].name, NODE_FILE))}`,
    `4. Connect clients to any node, such as rediss://default:PASSWORD@${firstAddress}.`,
    "   They need ca.pem, and the password in balsa.conf. For an application's proxy:",
    `     balsa init --out ${shellWord(out)} --add-proxy HOST`,
    "",
    backupTo === undefined
      ? "Backups are off: enable backup-to and backup-key-file in each balsa.conf."
      : `Backups are encrypted. Keep a copy of ${BACKUP_KEY_FILE}, which is in each node's folder.`,
  ].join("\n");
}

function shellWord(path: string): string {
  return /^[\w./:\\-]+$/.test(path) ? path : `"${path}"`;
}
