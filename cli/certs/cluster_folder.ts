import { existsSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { basename, dirname, join, resolve } from "node:path";
import { certificatesIn } from "../../src/sockets/certificates.ts";
import { readPemFile, readTextFile } from "../../src/runtime/text_file.ts";
import { directivesOf } from "../directives.ts";
import { hostOf } from "../peer_address.ts";

/** The folder of the CA. */
export const CERTIFICATES = "certs";
/** The folder for Prometheus and Grafana. */
export const MONITORING = "monitoring";
/** The script in the folder of each machine. It does not install itself. */
export const INSTALL_FILE = "install.sh";
/** The settings in the folder of a node, and in that of a proxy. */
export const NODE_FILE = "balsa.conf";
export const PROXY_FILE = "proxy.env";

const ADDRESS_SETTINGS = [
  "advertise",
  "replica-announce-ip",
  "slave-announce-ip",
  "cluster-announce-ip",
  "cluster-announce-hostname",
];

/** The output of `balsa init`: the CA, monitoring, and a folder for each node and each proxy. */
export class ClusterFolder {
  readonly path: string;
  /** The paths of the folders of the CA, the nodes and the proxies. */
  readonly certificates: string;
  readonly nodes: readonly string[];
  readonly proxies: readonly string[];
  /** The path of the folder with the files that prometheus.yml names. It may be missing. */
  readonly scrapeFiles: string;

  private constructor(path: string) {
    this.path = path;
    this.certificates = join(path, CERTIFICATES);
    this.scrapeFiles = join(path, MONITORING, "balsa");
    const clusterAuthorities = authoritiesIn(this.certificates);
    // A folder with another CA belongs to another cluster.
    const foldersWith = (file: string) =>
      readdirSync(path).sort().map((name) => join(path, name)).filter((folder) =>
        existsSync(join(folder, file)) &&
        authoritiesIn(folder).some((each) => clusterAuthorities.includes(each))
      );
    this.nodes = foldersWith(NODE_FILE);
    this.proxies = foldersWith(PROXY_FILE);
  }

  /** Opens a cluster folder by its own path or its CA's path. Undefined for any other folder. */
  static find(path: string): ClusterFolder | undefined {
    const hasAuthority = existsSync(join(path, "ca.pem"));
    if (hasAuthority && basename(resolve(path)) !== CERTIFICATES) return undefined;
    const top = hasAuthority ? dirname(resolve(path)) : path;
    return existsSync(join(top, CERTIFICATES, "ca.pem")) ? new ClusterFolder(top) : undefined;
  }

  /**
   * Returns the hosts that the node with the certificate `name` advertises to clients and peers,
   * according to its current settings. Throws UsageError if the settings cannot be read.
   */
  hostsOf(name: string): string[] {
    return this.nodes.filter((folder) => existsSync(join(folder, `${name}.pem`)))
      .flatMap((folder) => {
        const settings = settingsIn(folder);
        return ADDRESS_SETTINGS.flatMap((each) => settings.get(each) || []).map(hostOf);
      });
  }

  /** Updates the machines' copies of certificates and keys. Returns the folders that changed. */
  distribute(): string[] {
    const issuedFiles = readdirSync(this.certificates).filter((name) => /\.(pem|key)$/.test(name));
    const changed = new Set<string>();
    for (const folder of [...this.nodes, ...this.proxies, this.scrapeFiles]) {
      for (const name of issuedFiles.filter((each) => existsSync(join(folder, each)))) {
        const content = readFileSync(join(this.certificates, name));
        if (content.equals(readFileSync(join(folder, name)))) continue;
        // Unlike a copy, this keeps the file's owner and mode.
        writeFileSync(join(folder, name), content);
        changed.add(folder);
      }
    }
    return [...changed];
  }
}

/** Returns the last value of each setting in a node's folder. Throws UsageError. */
export function settingsIn(folder: string): Map<string, string> {
  const path = join(folder, NODE_FILE);
  // An included file may exist only on the node's machine.
  const readIncluded = (file: string) => existsSync(file) ? readTextFile(file) : "";
  const directives = directivesOf(path, readTextFile(path), readIncluded);
  return new Map(directives.map(({ name, args }) => [name, args.join(" ")]));
}

/** The fingerprints of the CAs in a folder's ca.pem. */
function authoritiesIn(folder: string): string[] {
  const path = join(folder, "ca.pem");
  return existsSync(path) ? certificatesIn(readPemFile(path)).map((ca) => ca.fingerprint256) : [];
}
