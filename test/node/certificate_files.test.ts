import { afterAll, afterEach, expect, setSystemTime, test } from "bun:test";
import { X509Certificate } from "node:crypto";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { CertificateFolder } from "../../cli/certs/folder.ts";
import type { Logger } from "../../src/base/log.ts";
import { expiriesOf } from "../../src/node/certificate_check.ts";
import { CertificateFiles } from "../../src/node/certificate_files.ts";
import { ProxyCertificates } from "../../src/proxy/tls.ts";
import { mostUrgent } from "../../src/sockets/certificates.ts";
import { cleanupAll, scratchDirectory } from "../system/harness.ts";

const NO_PORTS = {
  port: "off",
  httpPort: "off",
  caFile: "",
  authClients: "no",
  peers: "off",
} as const;
const DAY_MS = 86_400_000;
const SILENT: Logger = { debug() {}, info() {}, warn() {}, error() {} };

afterAll(cleanupAll);
afterEach(() => void setSystemTime());

test("errors name the invalid file, and a byte order mark is accepted", async () => {
  const folder = new CertificateFolder(scratchDirectory(), Date.now());
  await folder.certify(await folder.makeAuthority(), { name: "a", hosts: ["a"] }, 30);
  const cert = readFileSync(folder.pathOf("a"), "utf8");
  const open = (certFile: string, keyFile = folder.pathOf("a", "key")) =>
    new CertificateFiles({ ...NO_PORTS, certFile, keyFile }, SILENT, () => {}).stop();
  const marked = join(scratchDirectory(), "marked.pem");
  writeFileSync(marked, "\ufeff" + cert.replaceAll("\n", "\r\n"));
  open(marked);
  writeFileSync(marked, Buffer.from("\ufeff" + cert, "utf16le"));
  open(marked);
  const der = join(scratchDirectory(), "der.crt");
  writeFileSync(der, new X509Certificate(cert).raw);
  expect(() => open(der)).toThrow(`${der} has no line like -----BEGIN CERTIFICATE-----`);
  expect(() => open(folder.pathOf("a"), marked)).toThrow(`${marked} has no line like`);
});

test.each([[825, 21], [90, 18], [5, 1], [1 / 24, 1 / 120]])(
  "nodes and proxies warn of a certificate for %p days in its last %p",
  async (lifetimeDays, noticeDays) => {
    // Certificates are backdated by a day.
    const folder = new CertificateFolder(scratchDirectory(), Date.now() + DAY_MS);
    const owner = { name: "a", hosts: ["a"] };
    const end = await folder.certify(await folder.makeAuthority(), owner, lifetimeDays - 1);
    const [certFile, keyFile] = [folder.pathOf("a"), folder.pathOf("a", "key")];
    let lines = "";
    const log = (message: string, fields = {}) => void (lines += message + JSON.stringify(fields));
    const logger: Logger = { ...SILENT, warn: log, error: log };
    const files = new CertificateFiles({ ...NO_PORTS, certFile, keyFile }, logger, () => {});
    files.stop();
    const proxy = new ProxyCertificates(() => files.material);
    for (const [left, said] of [[1.01, /^$/], [0.99, /expires/], [-0.01, /expired/]] as const) {
      setSystemTime(new Date(end.getTime() - left * noticeDays * DAY_MS));
      files.reload();
      expect(lines).toMatch(said);
      expect(proxy.problems.join()).toMatch(said);
    }
    expect(files.health.certificateNoticeMs! / DAY_MS).toBeCloseTo(noticeDays, 4);
  },
);

test("a short-lived certificate does not hide the expiry of its CA", async () => {
  const path = scratchDirectory();
  const authority = await new CertificateFolder(path, Date.now() - 3640 * DAY_MS).makeAuthority();
  const folder = new CertificateFolder(path, Date.now());
  await folder.certify(authority, { name: "a", hosts: ["a"] }, 2);
  const [certFile, keyFile, caFile] = [
    folder.pathOf("a"),
    folder.pathOf("a", "key"),
    folder.pathOf("ca"),
  ];
  const files = new CertificateFiles({ ...NO_PORTS, certFile, keyFile, caFile }, SILENT, () => {});
  files.stop();
  expect(files.health.certificateAuthority).toBeString();
  setSystemTime(new Date(Date.now() + 1.5 * DAY_MS));
  expect(files.health.certificateAuthority).toBeUndefined();
});

test("the first expiry counts, among the certificates that a node relies on", async () => {
  const [own, ending, ended] = await Promise.all([0, 3640, 3660].map(async (ageDays) => {
    const folder = new CertificateFolder(scratchDirectory(), Date.now() - ageDays * 86_400_000);
    await folder.certify(await folder.makeAuthority(), { name: "a", hosts: ["a"] }, ageDays + 100);
    return folder;
  }));
  const expiry = (
    issuer: CertificateFolder,
    cas: CertificateFolder[],
    authClients: "yes" | "no",
  ) => {
    const [cert, key] = [readFileSync(issuer.pathOf("a")), readFileSync(issuer.pathOf("a", "key"))];
    const ca = Buffer.concat(cas.map((each) => readFileSync(each.pathOf("ca"))));
    const expiries = expiriesOf({ cert, key, ca, authClients }, Date.now());
    const { atMs, authority } = mostUrgent(expiries, Date.now())!;
    return `${authority ? "CA" : "own"} ${Math.round((atMs - Date.now()) / 86_400_000)}`;
  };
  expect(expiry(ending, [own, ending], "no")).toBe("CA 10");
  expect(expiry(own, [own, ending], "no")).toBe("own 100");
  expect(expiry(own, [own, ending], "yes")).toBe("CA 10");
  expect(expiry(own, [own, ended], "yes")).toBe("own 100");
  expect(expiry(own, [ended], "yes")).toBe("CA -10");
});
