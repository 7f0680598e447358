// What `balsa init` writes and prints.
import { isIP } from "node:net";
import { join } from "node:path";
import { editDirectives, formatDirectiveValue } from "../directives.ts";
import { isLoopback } from "../peer_address.ts";
import { CERTIFICATES } from "../certs/cluster_folder.ts";
import { addressList, type PlannedNode, type Ports } from "./plan.ts";

/** A new cluster. */
export interface ClusterPlan {
  readonly nodes: readonly PlannedNode[];
  readonly password: string;
  readonly secret: string;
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
  const { nodes, password, secret, backupTo } = plan;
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

function listenHost(host: string): string {
  if (isLoopback(host)) return host;
  return isIP(host) === 4 ? "0.0.0.0" : "*";
}

export interface ProxyPorts {
  readonly resp: number;
  readonly http: number;
}

/** The flags of a proxy, with the path of its CA. */
export function proxyFlags(nodes: readonly PlannedNode[], ports: ProxyPorts, ca: string): string {
  return `--nodes ${addressList(nodes, "resp")} --port ${ports.resp} --http-port ${ports.http} ` +
    `--tls --cacert ${ca}`;
}

/** The content of proxy.env. */
export function proxyText(nodes: readonly PlannedNode[], ports: ProxyPorts): string {
  return `# The environment of balsa-proxy.service. This folder has no secrets.
PROXY_FLAGS="${proxyFlags(nodes, ports, "/etc/balsa-proxy/ca.pem")}"
`;
}

/** What to do with the folders in `out`. It shows no secret. */
export function nextSteps(out: string, { nodes, backupTo }: ClusterPlan): string {
  const firstAddress = addressList(nodes.slice(0, 1), "resp");
  const portList = (port: keyof Ports) =>
    [...new Set(nodes.map(({ ports }) => ports[port]))].join(", ");
  return [
    ...nodes.map(({ name, host }) => `${join(out, name)}  for ${host}`),
    `${join(out, CERTIFICATES)}  the CA, to renew and add certificates; keep it off the nodes`,
    "",
    "Next steps (docs/first-cluster.md has them for systemd):",
    "",
    `1. Copy each folder to its machine. Open port ${portList("peer")} between the machines, and`,
    `   ${portList("resp")} and ${portList("https")} to clients.`,
    "2. In the folder, on each machine:",
    "     balsa serve --config balsa.conf",
    "3. When all run, on any of them:",
    "     balsa status --check --config balsa.conf",
    `4. Connect clients to any node, such as rediss://default:PASSWORD@${firstAddress}.`,
    "   They need ca.pem, and the password in balsa.conf. For an application's proxy:",
    `     balsa init --out ${out} --add-proxy HOST`,
    "",
    backupTo === undefined
      ? "Backups are off: enable backup-to and backup-key-file in each balsa.conf."
      : `Backups are encrypted. Keep a copy of ${BACKUP_KEY_FILE}, which is in each node's folder.`,
  ].join("\n");
}
