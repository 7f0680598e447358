// A second check of the other side's certificate, on Deno. It can refuse a certificate that Deno
// has accepted, but never the reverse. It closes two gaps in Deno 2.9.6:
//
// - If Deno's parser rejects a certificate of a server's chain, as it does for X.509 version 1,
//   Deno compares only names, so this file verifies the signatures. If the rejected certificate is
//   the server's own, Deno does not check that the server has the private key either. This file
//   cannot check that, so it refuses an own certificate that has version 1 or is not canonical DER.
// - Deno accepts any client that resumes a session, even if the trusted CAs have changed since.
import { Buffer } from "node:buffer";
import { X509Certificate } from "node:crypto";
import type { Socket } from "node:net";
import {
  allowsPurpose,
  certificationPath,
  hasIssued,
  hasVersion3,
  oneLine,
  type Purpose,
} from "./certificates.ts";
import { contentOf, encodeBitString, encodeSequence, partsOf, TAG } from "./der.ts";

/** What follows "the certificate" in a message about one that Deno cannot verify. */
export const OLD_VERSION_REASON: string =
  "has X.509 version 1, which Deno cannot verify: issue it with " +
  "an extension (openssl x509 -req -extfile FILE, or balsa certs), or run Balsa on Bun";
/** How many certificates of a chain are searched for issuers. Each may cost a signature check. */
const ISSUERS_MAX = 10;

interface Handle {
  readonly _handle?: { getPeerCertificateChain?(): { certificates: Uint8Array[] } | null };
}

/** Returns why the certificate that the other side has shown is refused; undefined if it is not. */
export function distrustReason(
  socket: Socket,
  authorities: readonly X509Certificate[],
  purpose: Purpose,
): string | undefined {
  // The public interface does not give the bytes as they were sent.
  const sent = (socket as Handle)._handle?.getPeerCertificateChain?.()?.certificates ?? [];
  try {
    const chain = sent.slice(0, 1 + ISSUERS_MAX).map((each) => new X509Certificate(each));
    const reason = isCanonical(sent[0]) ? chainDefect(chain, authorities, purpose) : "is malformed";
    return reason && `the certificate of ${oneLine(chain[0].subject)} ${reason}`;
  } catch {
    return "the certificate cannot be read";
  }
}

/** Why a certificate chain is not trusted, as the end of a sentence; undefined if it is trusted. */
function chainDefect(
  [own, ...attached]: readonly X509Certificate[],
  authorities: readonly X509Certificate[],
  purpose: Purpose,
): string | undefined {
  if (!hasVersion3(own)) return OLD_VERSION_REASON;
  const nowMs = Date.now();
  const { fingerprint256 } = own;
  if (authorities.some((each) => each.fingerprint256 === fingerprint256)) return undefined;
  for (const each of certificationPath(own, attached.filter(({ ca }) => ca), nowMs)) {
    if (nowMs > Date.parse(each.validTo)) return "has expired";
    if (nowMs < Date.parse(each.validFrom)) return "is not valid yet";
    if (!allowsPurpose(each, purpose)) return `lacks ${purpose} in its extendedKeyUsage`;
    if (authorities.some((authority) => hasIssued(authority, each))) return undefined;
  }
  return "is not signed by a trusted CA";
}

/**
 * Whether the bytes outside the signed part are canonical DER. With any other encoding, a copy of a
 * valid certificate would make Deno's parser fail, and so bypass its verification.
 */
function isCanonical(certificate: Uint8Array): boolean {
  const [signed, , signature] = partsOf(certificate);
  const algorithm = partsOf(signed).find(([tag]) => tag === TAG.sequence)!;
  const signatureBits = encodeBitString(contentOf(signature).subarray(1));
  const canonical = encodeSequence([signed, algorithm, signatureBits]);
  return Buffer.compare(canonical, certificate) === 0;
}
