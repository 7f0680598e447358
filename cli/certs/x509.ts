import { createHash } from "node:crypto";
import { isIP } from "node:net";
import { contentOf, partsOf } from "../../src/base/der_parts.ts";
import {
  ascii,
  bits,
  context,
  der,
  integer,
  oid,
  sequence,
  TAG,
  time,
} from "../../src/base/der.ts";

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
/** ecdsa-with-SHA256. */
const ALGORITHM = sequence(oid("1.2.840.10045.4.3.2"));
const SERIAL_BYTES = 16;
const NAME_LENGTH_MAX = 64;

/** A new pair of keys, of the curve P-256. */
export async function makeKeys(): Promise<CryptoKeyPair> {
  return await crypto.subtle.generateKey(KEY_KIND, true, ["sign", "verify"]) as CryptoKeyPair;
}

/** Reads a private key in PKCS #8, DER. Throws if it is none of the curve P-256. */
export function importKey(bytes: Uint8Array<ArrayBuffer>): Promise<CryptoKey> {
  return crypto.subtle.importKey("pkcs8", bytes, KEY_KIND, false, ["sign"]);
}

/** The certificate of a new authority, in DER, signed by itself. */
export function makeAuthority(
  { name, from, until }: Omit<CertificateRequest, "hosts">,
  { privateKey, publicKey }: CryptoKeyPair,
): Promise<Uint8Array> {
  return sign(privateKey, nameOf(name), publicKey, { name, from, until }, (keyId) => [
    extension("2.5.29.19", sequence(der(TAG.boolean, Uint8Array.of(0xff))), true),
    // keyCertSign and cRLSign.
    extension("2.5.29.15", der(TAG.bits, Uint8Array.of(1, 0b0000_0110)), true),
    extension("2.5.29.14", der(TAG.octets, keyId)),
  ]);
}

/** A certificate for a node or a client, in DER. Nodes are servers and clients of each other. */
export function certify(
  { certificate, key }: Authority,
  request: CertificateRequest,
  { publicKey }: CryptoKeyPair,
): Promise<Uint8Array> {
  const { subject, keyId: authorityKeyId } = partsOfCertificate(certificate);
  const { hosts } = request;
  const server = hosts.length === 0 ? [] : [oid("1.3.6.1.5.5.7.3.1")];
  const names = sequence(...hosts.map(hostName));
  return sign(key, subject, publicKey, request, (keyId) => [
    extension("2.5.29.19", sequence(), true),
    // digitalSignature.
    extension("2.5.29.15", der(TAG.bits, Uint8Array.of(7, 0b1000_0000)), true),
    extension("2.5.29.37", sequence(...server, oid("1.3.6.1.5.5.7.3.2"))),
    ...(hosts.length === 0 ? [] : [extension("2.5.29.17", names)]),
    extension("2.5.29.14", der(TAG.octets, keyId)),
    extension("2.5.29.35", sequence(der(context(0, true), authorityKeyId))),
  ]);
}

async function sign(
  key: CryptoKey,
  issuer: Uint8Array,
  publicKey: CryptoKey,
  { name, from, until }: Omit<CertificateRequest, "hosts">,
  extensions: (keyId: Uint8Array) => readonly Uint8Array[],
): Promise<Uint8Array> {
  const publicInfo = new Uint8Array(await crypto.subtle.exportKey("spki", publicKey));
  const serial = crypto.getRandomValues(new Uint8Array(SERIAL_BYTES));
  serial[0] = serial[0] & 0x7f | 0x40;
  const content = sequence(
    der(context(0), integer(Uint8Array.of(2))), // version 3
    integer(serial),
    ALGORITHM,
    issuer,
    sequence(time(from), time(until)),
    nameOf(name),
    publicInfo,
    der(context(3), sequence(...extensions(keyIdOf(publicInfo)))),
  );
  const pair = new Uint8Array(await crypto.subtle.sign(SIGNATURE, key, new Uint8Array(content)));
  const half = pair.length / 2;
  const signature = sequence(integer(pair.subarray(0, half)), integer(pair.subarray(half)));
  return sequence(content, ALGORITHM, bits(signature));
}

function partsOfCertificate(certificate: Uint8Array) {
  const [content] = partsOf(certificate);
  // Version, serial number, algorithm, issuer, validity, subject, key.
  const [, , , , , subject, publicInfo] = partsOf(content);
  return { subject, keyId: keyIdOf(publicInfo) };
}

/** The usual identifier of a key: the SHA-1 of its bits (RFC 5280, section 4.2.1.2). */
function keyIdOf(publicInfo: Uint8Array): Uint8Array {
  const [, keyBits] = partsOf(publicInfo);
  return createHash("sha1").update(contentOf(keyBits).subarray(1)).digest();
}

function extension(id: string, value: Uint8Array, isCritical = false): Uint8Array {
  const critical = isCritical ? [der(TAG.boolean, Uint8Array.of(0xff))] : [];
  return sequence(oid(id), ...critical, der(TAG.octets, value));
}

function nameOf(commonName: string): Uint8Array {
  const text = der(TAG.text, ascii(commonName.slice(0, NAME_LENGTH_MAX)));
  return sequence(der(TAG.set, sequence(oid("2.5.4.3"), text)));
}

function hostName(host: string): Uint8Array {
  const isAddress = isIP(host) !== 0;
  return der(context(isAddress ? 7 : 2, true), isAddress ? addressBytes(host) : ascii(host));
}

/** The 4 or 16 bytes of an IP address. */
export function addressBytes(address: string): Uint8Array {
  if (isIP(address) === 4) return Uint8Array.from(address.split("."), Number);
  // A URL writes the address in hexadecimal groups only.
  const groups = new URL(`http://[${address}]`).hostname.slice(1, -1);
  const [before, after] = groups.split("::").map((part) => part === "" ? [] : part.split(":"));
  const zeros = after === undefined ? 0 : 8 - before.length - after.length;
  const all = [...before, ...Array<string>(zeros).fill("0"), ...after ?? []];
  return Uint8Array.from(all.flatMap((group) => {
    const number = parseInt(group, 16);
    return [number >>> 8, number & 0xff];
  }));
}
