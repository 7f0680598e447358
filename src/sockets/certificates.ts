// Reads X.509 certificates (RFC 5280). The runtimes differ in what they expose of one, so its
// fields are taken from its own bytes.
import { Buffer } from "node:buffer";
import { constants, verify, X509Certificate } from "node:crypto";
import { contentOf, partsOf } from "./der.ts";

/** The purpose for which a certificate is presented. */
export type Purpose = "serverAuth" | "clientAuth";

/** Object identifiers, as the hexadecimal content of their DER. */
const OID = {
  keyUsage: "551d0f",
  extendedKeyUsage: "551d25",
  serverAuth: "2b06010505070301",
  clientAuth: "2b06010505070302",
} as const;
const EXTENSIONS_TAG = 0xa3;
/** The DER of the version field, which version 1 omits. */
const VERSION_3 = Buffer.from([0xa0, 3, 2, 1, 2]);
/** Bits in the first byte of keyUsage. */
const KEY_USAGE = { digitalSignature: 0x80, keyCertSign: 0x04 } as const;

/** The longest warning before a certificate expires. */
export const CERTIFICATE_NOTICE_MS = 21 * 86_400_000;
/**
 * The warning begins when at most this fraction of a certificate's lifetime is left. Automatic
 * renewal usually happens earlier, when a half or a third is left.
 */
const NOTICE_SHARE = 1 / 5;

/** The end of a certificate's validity. */
export interface Expiry {
  /** Unix time. */
  readonly atMs: number;
  /** How long before the expiry it is reported as a problem. */
  readonly noticeMs: number;
}

/** Returns a certificate's expiry, with a warning period in proportion to its lifetime. */
export function expiryOf({ validFrom, validTo }: X509Certificate): Expiry {
  const atMs = Date.parse(validTo);
  const lifetimeMs = Math.max(0, atMs - Date.parse(validFrom));
  return { atMs, noticeMs: Math.min(CERTIFICATE_NOTICE_MS, Math.round(lifetimeMs * NOTICE_SHARE)) };
}

/** Whether a certificate expires soon, or has expired. */
export function isExpiring({ atMs, noticeMs }: Expiry, nowMs: number): boolean {
  return atMs - nowMs <= noticeMs;
}

/** The earliest expiry that is within its warning period, or else the earliest of all. */
export function mostUrgent<T extends Expiry>(expiries: readonly T[], nowMs: number): T | undefined {
  const sorted = expiries.toSorted((a, b) => a.atMs - b.atMs);
  return sorted.find((each) => isExpiring(each, nowMs)) ?? sorted[0];
}

/** Parses each certificate of a PEM file. Throws if one is damaged or cut off. */
export function certificatesIn(pem: Buffer | undefined): X509Certificate[] {
  const blocks = pem?.toString("latin1").split(/(?=-----BEGIN [A-Z0-9 ]*CERTIFICATE-----)/) ?? [];
  return blocks.filter((block) => /^-----BEGIN [A-Z0-9 ]*CERTIFICATE-/.test(block)).map((block) => {
    try {
      return new X509Certificate(block);
    } catch {
      throw new Error("a certificate in the files is damaged or cut off");
    }
  });
}

/** A certificate, its issuer, and so on, as far as `candidates` has them. `nowMs` is Unix time. */
export function certificationPath(
  own: X509Certificate,
  candidates: readonly X509Certificate[],
  nowMs: number,
): X509Certificate[] {
  const path = [own];
  for (let last = own; !isSelfIssued(last);) {
    const issuers = candidates.filter((each) => !path.includes(each) && hasIssued(each, last));
    if (issuers.length === 0) break;
    // A file may contain both the old and the renewed certificate of a CA.
    last = issuers.find(({ validTo }) => Date.parse(validTo) >= nowMs) ?? issuers[0];
    path.push(last);
  }
  return path;
}

export function isSelfIssued({ subject, issuer }: X509Certificate): boolean {
  return subject === issuer;
}

/** Whether a certificate names this issuer, and has its signature. */
export function hasIssued(issuer: X509Certificate, certificate: X509Certificate): boolean {
  if (issuer.subject !== certificate.issuer) return false;
  if (succeeds(() => certificate.verify(issuer.publicKey))) return true;
  // On Deno 2.9.6, `certificate.verify` supports neither RSA-PSS nor P-521.
  const [signed, , bits] = partsOf(certificate.raw);
  return [256, 384, 512].some((hashBits) =>
    succeeds(() => {
      const key = issuer.publicKey;
      const pss = { key, padding: constants.RSA_PKCS1_PSS_PADDING, saltLength: hashBits / 8 };
      const signature = contentOf(bits).subarray(1);
      const verifyingKey = key.asymmetricKeyType === "ec" ? key : pss;
      return verify(`sha${hashBits}`, signed, verifyingKey, signature);
    })
  );
}

function succeeds(check: () => boolean): boolean {
  try {
    return check();
  } catch {
    // Some runtimes throw if the key is of another type than the signature.
    return false;
  }
}

export function hasVersion3({ raw }: X509Certificate): boolean {
  const [signed] = partsOf(raw);
  return VERSION_3.equals(partsOf(signed)[0]);
}

/** Whether the extendedKeyUsage of a certificate, if it has one, names this purpose. */
export function allowsPurpose(certificate: X509Certificate, purpose: Purpose): boolean {
  const purposes = extensionOf(certificate, OID.extendedKeyUsage);
  return purposes === undefined || partsOf(purposes).map(hexContentOf).includes(OID[purpose]);
}

/** Whether the keyUsage of a certificate, if it has one, allows this usage. */
export function allowsUsage(certificate: X509Certificate, usage: keyof typeof KEY_USAGE): boolean {
  const bits = extensionOf(certificate, OID.keyUsage);
  // The first byte of a bit string counts its unused bits.
  return bits === undefined || (contentOf(bits)[1] & KEY_USAGE[usage]) !== 0;
}

/** A subject or an issuer, for a message. */
export function oneLine(name: string = ""): string {
  return name.replaceAll("\n", ", ");
}

/** The DER value of an extension; undefined if the certificate does not have it. */
function extensionOf({ raw }: X509Certificate, id: string): Uint8Array | undefined {
  const [signed] = partsOf(raw);
  // This field wraps one list. Each extension in it begins with its id, and ends with its value.
  const extensions = partsOf(signed).find(([tag]) => tag === EXTENSIONS_TAG);
  const found = extensions &&
    partsOf(partsOf(extensions)[0]).map(partsOf).find(([name]) => hexContentOf(name) === id);
  return found && contentOf(found[found.length - 1]);
}

function hexContentOf(value: Uint8Array): string {
  return Buffer.from(contentOf(value)).toString("hex");
}
