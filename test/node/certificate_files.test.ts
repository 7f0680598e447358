import { afterAll, expect, test } from "bun:test";
import { X509Certificate } from "node:crypto";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { CertificateFolder } from "../../cli/certs/folder.ts";
import type { Logger } from "../../src/base/log.ts";
import { firstExpiry } from "../../src/node/certificate_check.ts";
import { CertificateFiles } from "../../src/node/certificate_files.ts";
import { cleanupAll, scratchDirectory } from "../system/harness.ts";

const NO_PORTS = {
  port: "off",
  httpPort: "off",
  caFile: "",
  authClients: "no",
  peers: "off",
} as const;
const SILENT: Logger = { debug() {}, info() {}, warn() {}, error() {} };

afterAll(cleanupAll);

test("what is wrong with a file is said with its name; a byte order mark does no harm", async () => {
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

test("the log speaks of a certificate that expires soon, and of one that has expired", async () => {
  const cases: [number, RegExp][] = [[30, /^$/], [20, /expires soon/], [-0.5, /has expired/]];
  for (const [days, said] of cases) {
    const folder = new CertificateFolder(scratchDirectory(), Date.now());
    await folder.certify(await folder.makeAuthority(), { name: "a", hosts: ["a"] }, days);
    const lines: string[] = [];
    const log = (message: string, fields = {}) => void lines.push(message, JSON.stringify(fields));
    const logger: Logger = { debug: log, info: log, warn: log, error: log };
    const files = new CertificateFiles(
      { ...NO_PORTS, certFile: folder.pathOf("a"), keyFile: folder.pathOf("a", "key") },
      logger,
      () => {},
    );
    files.stop();
    expect(lines.join("\n")).toMatch(said);
  }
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
    const { atMs, authority } = firstExpiry({ cert, key, ca, authClients }, Date.now());
    return `${authority ? "CA" : "own"} ${Math.round((atMs - Date.now()) / 86_400_000)}`;
  };
  expect(expiry(ending, [own, ending], "no")).toBe("CA 10");
  expect(expiry(own, [own, ending], "no")).toBe("own 100");
  expect(expiry(own, [own, ending], "yes")).toBe("CA 10");
  expect(expiry(own, [own, ended], "yes")).toBe("own 100");
  expect(expiry(own, [ended], "yes")).toBe("CA -10");
});
