// Certificates as users make them with OpenSSL, and some that their CA has not signed.
import { execFileSync } from "node:child_process";
import { sign, X509Certificate } from "node:crypto";
import { appendFileSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { encodeBitString, encodeSequence, partsOf } from "../../../src/sockets/der.ts";

const P256 = "ec -pkeyopt ec_paramgen_curve:P-256";
const AUTHORITY = "basicConstraints=CA:true";
const NAMES = "subjectAltName=DNS:localhost,IP:127.0.0.1";
/** For each, there is a certificate `NAME` of the CA `NAME-ca`: that CA's key, and how it signs. */
export const ALGORITHMS = {
  rsa: ["rsa:2048", "-sha512"],
  pss: ["rsa:2048", "-sha256 -sigopt rsa_padding_mode:pss -sigopt rsa_pss_saltlen:32"],
  p256: [P256, "-sha384"],
  p384: ["ec -pkeyopt ec_paramgen_curve:P-384", "-sha256"],
  p521: ["ec -pkeyopt ec_paramgen_curve:P-521", "-sha512"],
  ed25519: ["ed25519", ""],
};

export function makeCertificates(folder: string): void {
  const at = (name: string) => join(folder, name);
  const openssl = (words: string) =>
    execFileSync("openssl", words.trim().split(/ +/), { cwd: folder, stdio: "pipe" });
  const request = (name: string, subject: string, key = P256) =>
    `req -newkey ${key} -nodes -subj /CN=${subject} -keyout ${name}.key`;
  const root = (name: string, subject = name, key = P256, more = "") =>
    openssl(`${request(name, subject, key)} -x509 -out ${name}.pem ${more}`);
  const issue = (name: string, issuer: string, extensions = NAMES, more = "") => {
    writeFileSync(at("extensions"), extensions);
    openssl(`${request(name, extensions === AUTHORITY ? name : "localhost")} -out request`);
    openssl(
      `x509 -req -in request -CA ${issuer}.pem -CAkey ${issuer}.key -set_serial 2 ` +
        `-extfile extensions -out ${name}.pem ${more}`,
    );
  };
  // As a plain `openssl x509 -req` writes it before 3.2: without a version and extensions.
  const toVersion1 = (name: string, issuer: string) => {
    const [signed, algorithm] = partsOf(new X509Certificate(readFileSync(at(`${name}.pem`))).raw);
    const plain = encodeSequence(partsOf(signed).slice(1, 7));
    const signature = sign("sha256", plain, readFileSync(at(`${issuer}.key`)));
    const bytes = encodeSequence([plain, algorithm, encodeBitString(signature)]);
    writeFileSync(at(`${name}.pem`), String(new X509Certificate(bytes)));
  };
  const chain = (name: string, issuer: string) =>
    appendFileSync(at(`${name}.pem`), readFileSync(at(`${issuer}.pem`)));

  for (const name of ["ca", "other", "system"]) {
    root(name);
    issue(`of-${name}`, name);
  }
  root("pinned", "localhost", P256, `-addext ${NAMES}`);
  issue("elsewhere", "ca", "subjectAltName=DNS:elsewhere.invalid");
  issue("expired", "ca", NAMES, "-days 0");
  issue("plain", "ca");
  toVersion1("plain", "ca");
  issue("middle", "ca", AUTHORITY);
  issue("of-middle", "middle");
  issue("chained", "middle");
  chain("chained", "middle");
  root("namesake", "ca");
  issue("unsigned", "namesake");
  issue("unsigned-plain", "namesake");
  toVersion1("unsigned-plain", "namesake");
  issue("plain-middle", "namesake", AUTHORITY);
  issue("unsigned-chain", "plain-middle");
  toVersion1("plain-middle", "namesake");
  chain("unsigned-chain", "plain-middle");
  for (const [name, [key, digest]] of Object.entries(ALGORITHMS)) {
    root(`${name}-ca`, name, key);
    issue(name, `${name}-ca`, NAMES, digest);
  }
}
