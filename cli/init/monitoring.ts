// The folder that `balsa init` writes for Prometheus and Grafana.
import * as fs from "node:fs";
import { join } from "node:path";
import { hostPort } from "../../src/runtime/addresses.ts";
import { type ClusterFolder, MONITORING, settingsIn } from "../certs/cluster_folder.ts";
import { deployFiles } from "./deploy_files.ts";
import { type PlannedNode, readProxyMetricsAddress } from "./plan.ts";

const PROMETHEUS_TEXT = `# Run Prometheus with this file. Or copy the folder balsa next to your own
# prometheus.yml, and add these entries to that. Prometheus's user must be able to read the token.
rule_files:
  - balsa/alerts.yaml

scrape_configs:
  - job_name: balsa
    scrape_interval: 15s
    scheme: https
    authorization: { credentials_file: balsa/metrics.token }
    tls_config: { ca_file: balsa/ca.pem }
    file_sd_configs:
      - files: [balsa/nodes.json]
  - job_name: balsa-proxy
    scrape_interval: 15s
    file_sd_configs:
      - files: [balsa/proxies.json]
`;

/** Writes all files of the folder. Returns false if the nodes have no metrics token. */
export function writeMonitoring(cluster: ClusterFolder, nodes: readonly PlannedNode[]): boolean {
  const token = settingsIn(cluster.nodes[0]).get("metrics-token");
  if (!token) return false;
  const files = deployFiles();
  const [top, folder] = [join(cluster.path, MONITORING), cluster.scrapeFiles];
  fs.mkdirSync(folder, { recursive: true });
  fs.writeFileSync(join(top, "prometheus.yml"), PROMETHEUS_TEXT);
  fs.writeFileSync(join(top, "dashboard.json"), files["dashboard.json"]);
  fs.writeFileSync(join(folder, "alerts.yaml"), files["alerts.yaml"]);
  fs.writeFileSync(join(folder, "metrics.token"), `${token}\n`, { mode: 0o600 });
  fs.copyFileSync(join(cluster.certificates, "ca.pem"), join(folder, "ca.pem"));
  writeTargets(cluster, nodes);
  return true;
}

/** Lists the nodes and proxies for Prometheus, which rereads these files when they change. */
export function writeTargets(cluster: ClusterFolder, nodes: readonly PlannedNode[]): void {
  const write = (name: string, targets: readonly string[]) =>
    fs.writeFileSync(
      join(cluster.scrapeFiles, name),
      `${JSON.stringify([{ targets }], null, 2)}\n`,
    );
  const scraped = nodes.filter(({ ports }) => ports.https !== 0);
  write("nodes.json", scraped.map(({ host, ports }) => hostPort(host, ports.https)));
  write("proxies.json", cluster.proxies.flatMap((each) => readProxyMetricsAddress(each) ?? []));
}
