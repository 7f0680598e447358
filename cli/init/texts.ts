// What `balsa init` writes and prints.
import { isIP } from "node:net";
import { join } from "node:path";
import { hostPort } from "../../src/runtime/listen_error.ts";
import type { Owner } from "../certs/folder.ts";
import { written } from "../directives.ts";
import { isLoopback } from "../peer_address.ts";

/** A new cluster. The first host of a node is its address. */
export interface ClusterPlan {
  readonly nodes: readonly Owner[];
  readonly password: string;
  readonly secret: string;
  readonly backupTo: string | undefined;
}

/** The folder of the CA, as `balsa certs --out` takes it. */
export const CERTIFICATES = "certs";
const PORTS = { resp: 6379, https: 8443, peer: 16_379 } as const;

/** The content of balsa.env. */
export const ENVIRONMENT_TEXT = `# The environment of the systemd unit. Credentials for S3 go here.
BALSA_CONFIG=/etc/balsa/balsa.conf
`;

/** The content of a node's balsa.conf. */
export function configText({ name, hosts: [host] }: Owner, plan: ClusterPlan): string {
  const { nodes, password, secret, backupTo } = plan;
  return `# The settings of ${host}, for balsa serve --config. This file has secrets.

# This node
host ${isLoopback(host) ? host : isIP(host) === 4 ? "0.0.0.0" : "*"}
advertise ${host}
tls-cert-file ${name}.pem
tls-key-file ${name}.key

# Clients, with TLS only
password ${password}
port 0
tls-port ${PORTS.resp}
http-port 0
https-port ${PORTS.https}
tls-auth-clients no
always-master yes

# The cluster
peer-port ${PORTS.peer}
join ${nodes.map(({ hosts }) => hostPort(hosts[0], PORTS.peer)).join(",")}
bootstrap-expect ${nodes.length}
cluster-secret ${secret}
tls-peers required
tls-ca-cert-file ca.pem

# Backups, to the same location on every node
${backupTo === undefined ? "# backup-to s3://BUCKET/PREFIX" : `backup-to ${written(backupTo)}`}
`;
}

/** What to do with the folders in `out`. It shows no secret. */
export function nextSteps(out: string, { nodes, backupTo }: ClusterPlan): string {
  const first = hostPort(nodes[0].hosts[0], PORTS.resp);
  return [
    ...nodes.map(({ name, hosts }) => `${join(out, name)}  for ${hosts[0]}`),
    `${join(out, CERTIFICATES)}  the CA, to renew and add certificates; keep it off the nodes`,
    "",
    "Next steps (docs/first-cluster.md has them for systemd):",
    "",
    `1. Copy each folder to its machine. Open port ${PORTS.peer} between the machines, and`,
    `   ${PORTS.resp} and ${PORTS.https} to clients.`,
    "2. In the folder, on each machine:",
    "     balsa serve --config balsa.conf",
    "3. When all run, on any of them:",
    "     balsa status --check --config balsa.conf",
    `4. Connect clients to any node, such as rediss://default:PASSWORD@${first}.`,
    "   They need ca.pem, and the password in balsa.conf.",
    ...backupTo === undefined ? ["", "Backups are off: set backup-to in each balsa.conf."] : [],
  ].join("\n");
}
