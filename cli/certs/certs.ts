import { isIP } from "node:net";
import { join } from "node:path";
import * as v from "valibot";
import { DAY_MS } from "../../src/base/dates.ts";
import { type FlagTable, parseCommandLine, switchFlag } from "../flags.ts";
import { ClusterFolder } from "./cluster_folder.ts";
import { UsageError } from "../usage_error.ts";
import * as kinds from "../value_kinds.ts";
import { CertificateFolder, DAYS_DEFAULT, type Owner } from "./folder.ts";
import { canonicalHost } from "./x509.ts";

const DAYS_MAX = 3650;
/** The certificate for clients that need one. */
const CLIENT: Owner = { name: "client", hosts: [] };
/** Added to each node certificate, so that local clients can verify it. */
const LOOPBACK_HOSTS = ["localhost", "127.0.0.1", "::1"];
const HOST_NAME =
  /^(?:\*\.)?[a-z0-9_](?:[a-z0-9_-]*[a-z0-9])?(?:\.[a-z0-9_](?:[a-z0-9_-]*[a-z0-9])?)*$/i;

const CERTS_FLAGS = {
  out: {
    kind: kinds.name("DIR"),
    help: "output directory, or that of balsa init",
    notInEnvironment: true,
  },
  host: {
    kind: hosts(),
    help: "names and addresses of one node; repeat for each node",
    isRepeatable: true,
    notInEnvironment: true,
  },
  days: {
    kind: kinds.integer("N", 1, DAYS_MAX),
    default: DAYS_DEFAULT,
    help: "validity of the certificates, in days",
    notInEnvironment: true,
  },
  renew: switchFlag("replace the certificates in DIR: all, or those of --host"),
  "new-ca": switchFlag("begin to replace the CA: add a new one to ca.pem"),
  "drop-old-ca": switchFlag("finish replacing the CA: remove the old one from ca.pem"),
} as const satisfies FlagTable;

const HELP = `Usage: balsa certs --out DIR --host NAME,ADDRESS [--host NAME,ADDRESS …]

Creates a CA (ca.pem, ca.key), a certificate and key for each node (named after its first
NAME), and a pair for clients (client.pem, client.key). An existing CA in DIR is reused.
Files are replaced only with --renew, which keeps a node's names unless several are given.
In a directory of balsa init, the folders of nodes and proxies get the new files too,
and --renew adds the addresses that each node's balsa.conf advertises or announces.
Running nodes and proxies reload changed files automatically.

To replace the CA, run --new-ca, --renew and --drop-old-ca. After each of them, install the
changed files on all nodes, proxies and clients.`;

/** `balsa certs`. Returns the exit code. */
export async function certs(args: readonly string[]): Promise<number> {
  const { settings, positionals } = parseCommandLine(CERTS_FLAGS, {
    args,
    mixed: true,
    helpText: HELP,
  });
  const { out, renew, days } = settings;
  if (out === undefined) throw new UsageError("certs needs --out DIR");
  const given = [...settings.host ?? [], ...positionals.map((each) => ownerOf(each))];
  const { "new-ca": addsCa, "drop-old-ca": dropsCa } = settings;
  if ([addsCa, dropsCa, renew || given.length > 0].filter(Boolean).length > 1) {
    throw new UsageError("--new-ca and --drop-old-ca are steps of their own: see --help");
  }
  const cluster = ClusterFolder.find(out);
  const path = cluster?.certificates ?? out;
  const folder = new CertificateFolder(path, Date.now());
  if ((addsCa || dropsCa) && !folder.hasAuthority) throw new UsageError(`${out} has no CA`);
  if (addsCa) {
    await folder.makeAuthority();
    console.log(
      `${folder.pathOf("ca")}  both CAs; when all machines and clients have it, run --renew`,
    );
  } else if (dropsCa) {
    await folder.dropFormerAuthorities();
    console.log(`${folder.pathOf("ca")}  the new CA alone`);
  } else if (renew) {
    const owners = ownersToRenew(folder, given).map((each) => withConfiguredHosts(each, cluster));
    await issue(folder, owners, days);
  } else {
    await issue(folder, ownersToCreate(folder, given), days);
    console.log(usageOf(path, given[0].name));
  }
  for (const changed of cluster?.distribute() ?? []) {
    console.log(`${changed}  is updated: install its certificate files on its machine`);
  }
  return 0;
}

/** Makes the certificates, and the CA if there is none. */
async function issue(
  folder: CertificateFolder,
  owners: readonly Owner[],
  days: number,
): Promise<void> {
  const isNewAuthority = !folder.hasAuthority;
  const authority = isNewAuthority ? await folder.makeAuthority() : await folder.readAuthority();
  if (isNewAuthority) {
    console.log(`${folder.pathOf("ca")}  the CA certificate; keep its key, ca.key, off the nodes`);
  }
  for (const owner of owners) {
    const until = (await folder.certify(authority, owner, days)).toISOString().slice(0, 10);
    const names = owner.hosts.filter((host) => !LOOPBACK_HOSTS.includes(host));
    const what = owner.hosts.length === 0 ? "clients" : (names.join(", ") || "this machine");
    console.log(`${folder.pathOf(owner.name)}  for ${what}, until ${until}`);
  }
  if (!isNewAuthority && folder.authorityEnd.getTime() < Date.now() + days * DAY_MS) {
    console.error("balsa: the certificates end early, with their CA: --new-ca replaces it");
  }
}

function usageOf(out: string, name: string): string {
  return [
    "",
    "Copy ca.pem and its own two files to each node:",
    `  balsa serve --tls-peers optional --tls-cert-file ${join(out, name)}.pem \\`,
    `    --tls-key-file ${join(out, name)}.key --tls-ca-cert-file ${join(out, "ca.pem")} …`,
  ].join("\n");
}

function ownersToCreate(folder: CertificateFolder, given: readonly Owner[]): readonly Owner[] {
  if (given.length === 0) throw new UsageError("certs needs --host NAME,ADDRESS for each node");
  const names = given.map(({ name }) => name);
  const duplicate = names.find((name, i) => names.indexOf(name) !== i);
  if (duplicate !== undefined) throw new UsageError(`two nodes have the name ${duplicate}`);
  const existing = names.find((name) => folder.has(name));
  if (existing !== undefined) {
    throw new UsageError(`${folder.pathOf(existing)} already exists: --renew replaces it`);
  }
  return folder.has(CLIENT.name) || names.includes(CLIENT.name) ? given : [...given, CLIENT];
}

function ownersToRenew(folder: CertificateFolder, given: readonly Owner[]): readonly Owner[] {
  const existing = folder.owners();
  const missing = given.find(({ name }) => !existing.some((owner) => owner.name === name));
  if (missing !== undefined) {
    throw new UsageError(`there is no ${folder.pathOf(missing.name)} to renew`);
  }
  if (existing.length === 0) throw new UsageError("there is nothing to renew");
  if (given.length === 0) return existing;
  // A node that is given by one name only keeps the other names and addresses of its certificate.
  return given.map((owner) => {
    const givenHosts = new Set(owner.hosts.filter((host) => !LOOPBACK_HOSTS.includes(host)));
    const former = existing.find(({ name }) => name === owner.name);
    return givenHosts.size <= 1 && former !== undefined ? former : owner;
  });
}

/** Adds a node's currently configured hosts. Keeps its former hosts, where it may still run. */
function withConfiguredHosts(owner: Owner, cluster: ClusterFolder | undefined): Owner {
  // A node's folder may also hold the certificate for clients.
  if (cluster === undefined || owner.hosts.length === 0) return owner;
  const configuredHosts = cluster.hostsOf(owner.name)
    .map((host) => ownerOf(host.toLowerCase(), `the settings of ${owner.name}`).hosts[0]);
  return { ...owner, hosts: [...new Set([...owner.hosts, ...configuredHosts.map(canonicalHost)])] };
}

/** The owner of a certificate for "NAME,ADDRESS". Throws a UsageError that names `flag`. */
export function ownerOf(text: string, flag: string = "--host"): Owner {
  const names = text.split(",").map((name) => name.trim().replace(/^\[(.*)\]$/, "$1"));
  const invalid = names.find((name) => !isIP(name) && !(HOST_NAME.test(name) && name.length < 254));
  if (invalid !== undefined) {
    throw new UsageError(`${flag}: ${JSON.stringify(invalid)} is not a host name or an IP address`);
  }
  // Windows does not allow ":" or "*" in file names.
  const name = names[0].replaceAll(":", "-").replace("*", "any");
  if (name === "ca") {
    throw new UsageError(`${flag}: the name ca is reserved for the CA: put another name first`);
  }
  return { name, hosts: [...new Set([...names, ...LOOPBACK_HOSTS])] };
}

function hosts(): kinds.ValueKind<readonly Owner[]> {
  return {
    placeholder: "NAME,ADDRESS",
    fromText: (text) => text,
    schema: v.pipe(
      v.string("must be text"),
      v.transform((text) => text.trim().split(/\s+/).map((each) => ownerOf(each))),
    ),
  };
}
