import { Buffer } from "node:buffer";
import { X509Certificate } from "node:crypto";
import { existsSync, mkdirSync, readdirSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { DAY_MS } from "../../src/base/dates.ts";
import { messageOf } from "../../src/base/errors.ts";
import { certificatesIn } from "../../src/sockets/certificates.ts";
import { UsageError } from "../usage_error.ts";
import { readPemFile } from "../../src/runtime/text_file.ts";
import {
  type Authority,
  canonicalHost,
  certify,
  importKey,
  makeAuthority,
  makeKeys,
  pem,
} from "./x509.ts";

const AUTHORITY = "ca";
const AUTHORITY_DAYS = 3650;
/** Certificates are backdated to allow for clock skew. */
const BACKDATE_MS = DAY_MS;
/** macOS and iOS reject a server certificate with a longer validity, including the backdating. */
export const DAYS_DEFAULT = 825;

/** The owner of a certificate: a node, or a client, which has no hosts. */
export interface Owner {
  readonly name: string;
  readonly hosts: readonly string[];
}

/**
 * A folder with a CA and the certificates that it has signed: NAME.pem with NAME.key. While the CA
 * is being replaced, ca.pem has the new CA first, followed by the former ones.
 */
export class CertificateFolder {
  readonly #path: string;
  readonly #nowMs: number;

  constructor(path: string, nowMs: number) {
    this.#path = path;
    this.#nowMs = nowMs;
  }

  pathOf(name: string, extension: "pem" | "key" = "pem"): string {
    return join(this.#path, `${name}.${extension}`);
  }

  has(name: string): boolean {
    return existsSync(this.pathOf(name)) || existsSync(this.pathOf(name, "key"));
  }

  get hasAuthority(): boolean {
    return this.has(AUTHORITY);
  }

  /** The owners of all certificates, except the authority. */
  owners(): Owner[] {
    const files = existsSync(this.#path) ? readdirSync(this.#path) : [];
    return files.filter((file) => file.endsWith(".pem") && file !== `${AUTHORITY}.pem`).sort()
      .map((file) => file.slice(0, -".pem".length))
      .filter((name) => existsSync(this.pathOf(name, "key")))
      .map((name) => {
        const { subjectAltName = "" } = new X509Certificate(readPemFile(this.pathOf(name)));
        const hosts = [...subjectAltName.matchAll(/(?:DNS|IP Address):([^,\s]+)/g)];
        return { name, hosts: hosts.map(([, host]) => canonicalHost(host)) };
      });
  }

  /** Creates the CA that signs from now on. Former CAs stay trusted. */
  async makeAuthority(): Promise<Authority> {
    mkdirSync(this.#path, { recursive: true });
    const keys = await makeKeys();
    const id = Buffer.from(crypto.getRandomValues(new Uint8Array(4))).toString("hex");
    const certificate = await makeAuthority(
      { name: `Balsa authority ${id}`, ...this.#validFor(AUTHORITY_DAYS) },
      keys,
    );
    const former = this.hasAuthority ? this.#readCertificates(AUTHORITY).map(({ raw }) => raw) : [];
    await this.#write(AUTHORITY, [certificate, ...former], keys.privateKey);
    return { certificate, key: keys.privateKey };
  }

  /** Removes the former CAs from ca.pem. Throws UsageError if a certificate still needs one. */
  async dropFormerAuthorities(): Promise<void> {
    const [current, ...former] = this.#readCertificates(AUTHORITY);
    if (former.length === 0) throw new UsageError("there is no old CA: begin with --new-ca");
    const stale = this.owners().find(({ name }) =>
      this.#readCertificates(name)[0].issuer !== current.subject
    );
    if (stale !== undefined) {
      throw new UsageError(
        `${this.pathOf(stale.name)} needs the old CA: first run --renew, and install the files`,
      );
    }
    await this.#write(AUTHORITY, [current.raw]);
  }

  /** The end of the authority's validity. No certificate lasts longer. */
  get authorityEnd(): Date {
    return new Date(this.#readCertificates(AUTHORITY)[0].validTo);
  }

  #readCertificates(name: string): X509Certificate[] {
    const certificates = certificatesIn(readPemFile(this.pathOf(name)));
    if (certificates.length > 0) return certificates;
    throw new UsageError(`${this.pathOf(name)} has no certificate`);
  }

  /** Throws UsageError if the folder's authority cannot sign. */
  async readAuthority(): Promise<Authority> {
    try {
      const certificate = this.#readCertificates(AUTHORITY)[0].raw;
      const text = readPemFile(this.pathOf(AUTHORITY, "key")).toString("latin1");
      const base64 = /-----BEGIN PRIVATE KEY-----([^-]+)-----END/.exec(text)?.[1];
      if (base64 === undefined) throw new Error("it holds no private key in PKCS #8");
      return { certificate, key: await importKey(new Uint8Array(Buffer.from(base64, "base64"))) };
    } catch (error) {
      const reason = messageOf(error);
      throw new UsageError(
        `cannot sign with ${this.pathOf(AUTHORITY, "key")}: ${reason}. It must be the key of an ` +
          "authority that balsa certs has made",
      );
    }
  }

  /** Makes a new key and certificate, or replaces them. Returns the day on which it expires. */
  async certify(authority: Authority, { name, hosts }: Owner, days: number): Promise<Date> {
    const keys = await makeKeys();
    const { validTo } = new X509Certificate(authority.certificate);
    if (Date.parse(validTo) < this.#nowMs) {
      throw new UsageError("the CA has expired: replace it with balsa certs --new-ca");
    }
    const validity = this.#validFor(days);
    const until = new Date(Math.min(validity.until.getTime(), Date.parse(validTo)));
    const certificate = await certify(authority, { name, hosts, ...validity, until }, keys);
    await this.#write(name, [certificate], keys.privateKey);
    return until;
  }

  #validFor(days: number): { readonly from: Date; readonly until: Date } {
    const nowMs = this.#nowMs;
    const fromMs = nowMs - BACKDATE_MS;
    // Stay within Apple's limit unless more days are requested. The last second counts as valid.
    const latestMs = days <= DAYS_DEFAULT ? fromMs + DAYS_DEFAULT * DAY_MS - 1000 : Infinity;
    return { from: new Date(fromMs), until: new Date(Math.min(nowMs + days * DAY_MS, latestMs)) };
  }

  async #write(name: string, certificates: readonly Uint8Array[], key?: CryptoKey): Promise<void> {
    const chain = certificates.map((each) => pem("CERTIFICATE", each)).join("");
    const files = [{ path: this.pathOf(name), text: chain, mode: 0o644 }];
    if (key !== undefined) {
      const text = pem("PRIVATE KEY", new Uint8Array(await crypto.subtle.exportKey("pkcs8", key)));
      files.unshift({ path: this.pathOf(name, "key"), text, mode: 0o600 });
    }
    // Replace the files atomically, as a node may read them at any time.
    for (const { path, text, mode } of files) writeFileSync(`${path}.new`, text, { mode });
    for (const { path } of files) renameSync(`${path}.new`, path);
  }
}
