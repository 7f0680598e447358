import { afterAll, expect, test } from "bun:test";
import { X509Certificate } from "node:crypto";
import { readFileSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { CertificateFolder } from "../../../cli/certs/folder.ts";
import { IS_POSIX } from "../../machine.ts";
import { cleanupAll, scratchDirectory } from "../../system/harness.ts";
import { runBalsa } from "../run_balsa.ts";

afterAll(cleanupAll);

const certificate = (path: string) => new X509Certificate(readFileSync(path));

test("certs makes an authority and a pair for each node, replaces only by --renew", async () => {
  const out = join(scratchDirectory(), "certs");
  const at = (name: string) => join(out, name);
  const hosts = ["--host", "a.internal,10.0.0.1", "--host", "b.internal,[fd00::2]"];
  const made = await runBalsa(["certs", "--out", out, ...hosts, "c.internal"]);
  expect(made.stderr).toBe("");
  expect(made.code).toBe(0);
  const ca = certificate(at("ca.pem"));
  expect(ca.verify(ca.publicKey)).toBe(true);
  for (const name of ["a.internal", "b.internal", "c.internal", "client"]) {
    const each = certificate(at(`${name}.pem`));
    expect(each.verify(ca.publicKey)).toBe(true);
    if (IS_POSIX) expect(statSync(at(`${name}.key`)).mode & 0o777).toBe(0o600);
  }
  expect(certificate(at("a.internal.pem")).checkIP("10.0.0.1")).toBe("10.0.0.1");
  expect(certificate(at("b.internal.pem")).checkHost("b.internal")).toBe("b.internal");
  expect(certificate(at("b.internal.pem")).checkIP("fd00::2")).toBe("fd00::2");

  const before = certificate(at("a.internal.pem")).serialNumber;
  const again = await runBalsa(["certs", "--out", out, "--host", "a.internal"]);
  expect(again.code).toBe(2);
  expect(again.stderr).toContain("a.internal.pem already exists");
  expect(certificate(at("a.internal.pem")).serialNumber).toBe(before);

  expect((await runBalsa(["certs", "--out", out, "--renew"])).code).toBe(0);
  const renewed = certificate(at("a.internal.pem"));
  expect(renewed.serialNumber).not.toBe(before);
  expect(renewed.checkIP("10.0.0.1")).toBe("10.0.0.1");
  expect(renewed.verify(ca.publicKey)).toBe(true);
  expect(certificate(at("ca.pem")).serialNumber).toBe(ca.serialNumber);

  // A node that is named alone keeps its other names; a client remains one.
  const alone = ["--renew", "--host", "a.internal", "--host", "client"];
  expect((await runBalsa(["certs", "--out", out, ...alone])).code).toBe(0);
  const third = certificate(at("a.internal.pem"));
  expect(third.serialNumber).not.toBe(renewed.serialNumber);
  expect(third.subjectAltName).toBe(renewed.subjectAltName);
  expect(certificate(at("client.pem")).subjectAltName).toBeUndefined();
  const moved = ["--renew", "--host", "a.internal,10.0.0.9"];
  expect((await runBalsa(["certs", "--out", out, ...moved])).code).toBe(0);
  expect(certificate(at("a.internal.pem")).checkIP("10.0.0.1")).toBeUndefined();
  expect(certificate(at("a.internal.pem")).checkIP("10.0.0.9")).toBe("10.0.0.9");
});

test("a folder that cannot be made is reported in a line", async () => {
  const file = join(scratchDirectory(), "file");
  writeFileSync(file, "");
  const { code, stderr } = await runBalsa(["certs", "--out", file, "--host", "a"]);
  expect([code, stderr.trim().split("\n").length]).toEqual([1, 1]);
  expect(stderr).toContain(file);
});

test("certs says what is wrong with its flags", async () => {
  const out = join(scratchDirectory(), "certs");
  const cases: [string[], string][] = [
    [["--host", "a"], "--out DIR"],
    [["--out", out], "--host NAME,ADDRESS"],
    [["--out", out, "--host", "a b/c"], '"b/c" is not a host name'],
    [["--out", out, "--host", "a,", "--host", "b"], '"" is not a host name'],
    [["--out", out, "--host", "a", "--host", "a"], "two nodes have the name a"],
    [["--out", out, "--renew"], "nothing to renew"],
  ];
  for (const [args, text] of cases) {
    const { code, stderr } = await runBalsa(["certs", ...args]);
    expect([args, code, stderr]).toEqual([args, 2, expect.stringContaining(text)]);
  }
});

test("a certificate has an address, however it is written", async () => {
  const folder = new CertificateFolder(scratchDirectory(), Date.now());
  const hosts = ["10.0.0.255", "::", "::1", "fd00::", "2001:DB8::a:0:1", "::ffff:1.2.3.4"];
  await folder.certify(await folder.makeAuthority(), { name: "a", hosts }, 1);
  expect(folder.owners()[0].hosts)
    .toEqual(["10.0.0.255", "::", "::1", "fd00::", "2001:db8::a:0:1", "::ffff:102:304"]);
});

test("a certificate expires no later than its CA", async () => {
  const folder = new CertificateFolder(scratchDirectory(), Date.now());
  const authority = await folder.makeAuthority();
  const until = await folder.certify(authority, { name: "a", hosts: ["a"] }, 5000);
  expect(until.getTime()).toBe(Date.parse(certificate(folder.pathOf("ca")).validTo));
});
