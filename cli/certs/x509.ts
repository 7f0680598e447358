// Issues X.509 certificates. Only `balsa certs` and `balsa init` load this file and its library.
// The library needs the metadata functions of Reflect when it loads.
import { isIP } from "node:net";
import "reflect-metadata";
import * as x509 from "@peculiar/x509";

/** An authority that signs certificates. */
export interface Authority {
  /** Its certificate, in DER. */
  readonly certificate: Uint8Array;
  readonly key: CryptoKey;
}

export interface CertificateRequest {
  /** The name of its owner, the subject. */
  readonly name: string;
  /** DNS names and IP addresses at which it is reached; none: a client. */
  readonly hosts: readonly string[];
  readonly from: Date;
  readonly until: Date;
}

const KEY_KIND = { name: "ECDSA", namedCurve: "P-256" } as const;
const SIGNATURE = { name: "ECDSA", hash: "SHA-256" } as const;
const NAME_LENGTH_MAX = 64;
/** Marks an extension that a verifier must understand to accept the certificate. */
const CRITICAL = true;

/** A new pair of keys, of the curve P-256. */
export async function makeKeys(): Promise<CryptoKeyPair> {
  return await crypto.subtle.generateKey(KEY_KIND, true, ["sign", "verify"]) as CryptoKeyPair;
}

/** Reads a private key in PKCS #8, DER. Throws if it is none of the curve P-256. */
export function importKey(bytes: Uint8Array<ArrayBuffer>): Promise<CryptoKey> {
  return crypto.subtle.importKey("pkcs8", bytes, KEY_KIND, /* extractable */ false, ["sign"]);
}

/** The certificate of a new authority, in DER, signed by itself. */
export async function makeAuthority(
  { name, from, until }: Omit<CertificateRequest, "hosts">,
  keys: CryptoKeyPair,
): Promise<Uint8Array> {
  const { keyCertSign, cRLSign } = x509.KeyUsageFlags;
  const { rawData } = await x509.X509CertificateGenerator.createSelfSigned({
    name: nameOf(name),
    notBefore: from,
    notAfter: until,
    keys,
    signingAlgorithm: SIGNATURE,
    extensions: [
      new x509.BasicConstraintsExtension(/* ca */ true, /* pathLength */ undefined, CRITICAL),
      new x509.KeyUsagesExtension(keyCertSign | cRLSign, CRITICAL),
      await x509.SubjectKeyIdentifierExtension.create(keys.publicKey),
    ],
  });
  return new Uint8Array(rawData);
}

/** A certificate for a node or a client, in DER. Nodes are servers and clients of each other. */
export async function certify(
  { certificate, key }: Authority,
  { name, hosts, from, until }: CertificateRequest,
  { publicKey }: CryptoKeyPair,
): Promise<Uint8Array> {
  const issuer = new x509.X509Certificate(new Uint8Array(certificate));
  const { serverAuth, clientAuth } = x509.ExtendedKeyUsage;
  const isServer = hosts.length > 0;
  const { rawData } = await x509.X509CertificateGenerator.create({
    subject: nameOf(name),
    issuer: issuer.subjectName,
    notBefore: from,
    notAfter: until,
    publicKey,
    signingKey: key,
    signingAlgorithm: SIGNATURE,
    extensions: [
      new x509.BasicConstraintsExtension(/* ca */ false, /* pathLength */ undefined, CRITICAL),
      new x509.KeyUsagesExtension(x509.KeyUsageFlags.digitalSignature, CRITICAL),
      new x509.ExtendedKeyUsageExtension(isServer ? [serverAuth, clientAuth] : [clientAuth]),
      ...isServer ? [new x509.SubjectAlternativeNameExtension(hosts.map(alternativeName))] : [],
      await x509.SubjectKeyIdentifierExtension.create(publicKey),
      await x509.AuthorityKeyIdentifierExtension.create(issuer.publicKey),
    ],
  });
  return new Uint8Array(rawData);
}

/** Returns a certificate or a key in DER as a block of a PEM file. */
export function pem(label: "CERTIFICATE" | "PRIVATE KEY", bytes: Uint8Array): string {
  return `${x509.PemConverter.encode(new Uint8Array(bytes), label)}\n`;
}

function nameOf(commonName: string): x509.Name {
  return new x509.Name([{ CN: [{ utf8String: commonName.slice(0, NAME_LENGTH_MAX) }] }]);
}

function alternativeName(host: string): x509.JsonGeneralName {
  return isIP(host) ? { type: "ip", value: canonicalHost(host) } : { type: "dns", value: host };
}

/** Normalizes an IPv6 address to its canonical form, because runtimes format it differently. */
export function canonicalHost(host: string): string {
  return isIP(host) === 6 ? new URL(`http://[${host}]`).hostname.slice(1, -1) : host;
}
