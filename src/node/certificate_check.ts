// Checks a node's TLS certificate for defects that would make clients or other nodes reject it. The
// checks are made here so that they give the same result on all runtimes.

import { createPrivateKey, type X509Certificate } from "node:crypto";
import {
  allowsPurpose,
  allowsUsage,
  certificatesIn,
  certificationPath,
  type Expiry,
  expiryOf,
  hasIssued,
  isSelfIssued,
  oneLine,
  type Purpose,
} from "../sockets/certificates.ts";
import { runtimeDefectOf } from "../sockets/tls.ts";
import type { TlsMaterial } from "../sockets/types.ts";

/** A reason why the other end of a connection would reject a certificate. */
export interface Defect {
  readonly kind: "expired" | "early" | "chain" | Purpose | "usage" | "weak" | "runtime";
  /** What is wrong, and the remedy. */
  readonly text: string;
}

export interface CertificateUse {
  /** The time at which the certificate must be valid, in Unix milliseconds. */
  readonly nowMs: number;
  /** Whether the node accepts TLS connections, of clients or of nodes. */
  readonly isServer: boolean;
  /** Whether nodes present the certificate to each other. */
  readonly isForPeers: boolean;
  /** The files that are currently in use. Set only if the checked files are to replace them. */
  readonly former?: TlsMaterial;
}

/** A shorter RSA key is reported as the defect "weak". */
const RSA_BITS_MIN = 2048;

/**
 * Throws if TLS cannot be set up with these files. Not every runtime checks this when loading them.
 */
export function assertLoadable({ cert, key, ca }: TlsMaterial): void {
  certificatesIn(ca);
  if (!certificatesIn(cert)[0].checkPrivateKey(createPrivateKey(key))) {
    throw new Error("the key is not that of the certificate");
  }
}

/** Returns the defects of files that pass `assertLoadable`. */
export function defectsOf(material: TlsMaterial, use: CertificateUse): readonly Defect[] {
  const chain = chainOf(material, use.nowMs);
  const problem = chainProblem(material, chain, use);
  const runtimeDefect = runtimeDefectOf(material, use.isForPeers);
  return [
    ...chain.path.flatMap((each, at) => [...defectsOfOne(each, /* isOwn */ at === 0, use)]),
    ...problem === undefined ? [] : [{ kind: "chain", text: problem } as const],
    ...runtimeDefect === undefined ? [] : [{ kind: "runtime", text: runtimeDefect } as const],
  ];
}

/** The expiry of a certificate that a node relies on. */
export interface NamedExpiry extends Expiry {
  /** The name of the CA whose certificate expires; undefined for the node's own certificate. */
  readonly authority?: string;
}

/** The expiries of the node's issuers, the CAs of its clients, and its own certificate. */
export function expiriesOf(material: TlsMaterial, nowMs: number): NamedExpiry[] {
  const [own, ...issuers] = chainOf(material, nowMs).path;
  const authorities = certificatesIn(material.ca);
  const authorityExpiry = (ca: X509Certificate): NamedExpiry => {
    // The CA file may also contain a renewed certificate of this CA.
    const renewals = authorities.filter((each) =>
      each.subject === ca.subject && keyOf(each) === keyOf(ca)
    );
    const [last] = [ca, ...renewals].map(expiryOf).sort((a, b) => b.atMs - a.atMs);
    return { ...last, authority: oneLine(ca.subject) };
  };
  const clientCaExpiries = material.authClients === "no" ? [] : authorities.map(authorityExpiry);
  // If any CA is valid, the expired ones are assumed to have been replaced.
  const valid = clientCaExpiries.filter(({ atMs }) => atMs >= nowMs);
  const relevant = valid.length > 0 ? valid : clientCaExpiries;
  return [...issuers.map(authorityExpiry), ...relevant, expiryOf(own)];
}

function keyOf({ publicKey }: X509Certificate): string {
  return publicKey.export({ type: "spki", format: "pem" }).toString();
}

/** Yields the defects of one certificate of the chain. `isOwn` is false for an issuer's. */
function* defectsOfOne(
  certificate: X509Certificate,
  isOwn: boolean,
  { nowMs, isServer, isForPeers }: CertificateUse,
): Iterable<Defect> {
  const name = isOwn
    ? "the certificate"
    : `the certificate of the issuer ${oneLine(certificate.subject)}`;
  const from = new Date(certificate.validFrom);
  const until = new Date(certificate.validTo);
  if (nowMs > until.getTime()) {
    yield { kind: "expired", text: `${name} has expired at ${until.toISOString()}` };
  }
  if (nowMs < from.getTime()) {
    yield { kind: "early", text: `${name} is not valid before ${from.toISOString()}` };
  }
  if (isServer && !allowsPurpose(certificate, "serverAuth")) {
    yield { kind: "serverAuth", text: `${name} lacks serverAuth in its extendedKeyUsage` };
  }
  if (isForPeers && !allowsPurpose(certificate, "clientAuth")) {
    const text = `${name} lacks clientAuth in its extendedKeyUsage: with --tls-peers, nodes ` +
      "are clients of each other, and need both serverAuth and clientAuth";
    yield { kind: "clientAuth", text };
  }
  const usage = isOwn ? "digitalSignature" : "keyCertSign";
  if (!allowsUsage(certificate, usage)) {
    yield { kind: "usage", text: `${name} lacks ${usage} in its keyUsage` };
  }
  if (!isOwn && !certificate.ca && !isSelfIssued(certificate)) {
    yield { kind: "usage", text: `${name} is not a CA certificate (CA:TRUE)` };
  }
  const bits = certificate.publicKey.asymmetricKeyDetails?.modulusLength ?? Infinity;
  if (bits < RSA_BITS_MIN) {
    yield { kind: "weak", text: `${name} has a key of ${bits} bits, and needs ${RSA_BITS_MIN}` };
  }
}

interface Chain {
  /**
   * The node's certificate, its issuer, and so on, up to the last issuer that the files contain.
   */
  readonly path: readonly X509Certificate[];
  /** Whether the path ends at a root certificate that is in the CA file. */
  readonly isTrusted: boolean;
  /** How many certificates follow the node's own in its file. */
  readonly attached: number;
}

function chainOf({ cert, ca }: TlsMaterial, nowMs: number): Chain {
  const [own, ...attached] = certificatesIn(cert);
  const authorities = certificatesIn(ca);
  const path = certificationPath(own, [...authorities, ...attached], nowMs);
  const root = path[path.length - 1];
  const isTrusted = isSelfIssued(root) && authorities.some(({ raw }) => raw.equals(root.raw));
  return { path, isTrusted, attached: attached.length };
}

/**
 * Returns the problem of a certificate chain, if any. Clients may trust other CAs than the node
 * does. So without TLS between nodes, a chain need only be consistent, and as complete as the chain
 * that it replaces.
 */
function chainProblem(
  { cert }: TlsMaterial,
  { path, isTrusted, attached }: Chain,
  { nowMs, isForPeers, former }: CertificateUse,
): string | undefined {
  if (isTrusted) return undefined;
  const last = path[path.length - 1];
  const issuer = oneLine(last.issuer);
  const formerChain = former === undefined || former.cert.equals(cert)
    ? undefined
    : chainOf(former, nowMs);
  if (isForPeers || formerChain?.isTrusted) {
    return `the chain ends at the issuer ${issuer}, which is not a root in --tls-ca-cert-file: ` +
      "append the intermediate certificates to the certificate, or add the CA";
  }
  // Two signs of a missing intermediate: the file has further certificates, but none of them issued
  // the node's own; or the previous chain contained the missing issuer.
  const isIncomplete = (path.length === 1 && attached > 0) ||
    formerChain?.path.some((each) => !isSelfIssued(each) && hasIssued(each, last));
  if (!isIncomplete || isSelfIssued(last)) return undefined;
  return `the chain lacks the certificate of the issuer ${issuer}: append it to the certificate`;
}
