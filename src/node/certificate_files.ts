import { Buffer } from "node:buffer";
import { createPrivateKey, X509Certificate } from "node:crypto";
import { createSecureContext } from "node:tls";
import { SYSTEM_CLOCK } from "../base/clock.ts";
import type { Logger } from "../base/log.ts";
import type { TlsMaterial } from "../listeners/stream_server.ts";
import type { SourceTls, TlsConfig } from "../server/config.ts";
import { readPemFile } from "../runtime/text_file.ts";
import { CERTIFICATE_NOTICE_MS } from "./health/problems.ts";

const LOOK_MS = 2000;
const DAY_MS = 86_400_000;

/** The certificate at the start cannot be used; the message says why. */
export class CertificateError extends Error {
  override name = "CertificateError";
}

/**
 * The certificate files of a node. They are read again every few seconds and compared by content. A
 * pair that does not load, which may be half written, is logged, and the former one stays.
 */
export class CertificateFiles {
  /** The end of the validity of the certificate in use, as Unix time. */
  expiresMs = Infinity;
  #material: TlsMaterial;
  /** The last content that did not load: it is logged once. */
  #refused = "";
  /** When the end of the certificate is looked at next. */
  #endLookMs = -Infinity;
  readonly #config: TlsConfig;
  readonly #logger: Logger;
  readonly #timer: ReturnType<typeof setInterval>;

  /** `changed` is called with each new certificate. Throws CertificateError. */
  constructor(config: TlsConfig, logger: Logger, changed: (material: TlsMaterial) => void) {
    this.#config = config;
    this.#logger = logger;
    try {
      this.#material = read(config);
      check(this.#material);
    } catch (error) {
      throw new CertificateError(`Cannot use the TLS certificate: ${reasonOf(error)}`);
    }
    this.#tellOfEnd();
    this.#timer = setInterval(() => this.#look(changed), LOOK_MS);
    this.#timer.unref?.();
  }

  get material(): TlsMaterial {
    return this.#material;
  }

  stop(): void {
    clearInterval(this.#timer);
  }

  #tellOfEnd(): void {
    const nowMs = SYSTEM_CLOCK.wallMs();
    if (nowMs < this.#endLookMs) return;
    this.#endLookMs = nowMs + DAY_MS;
    const { validTo: until } = new X509Certificate(this.#material.cert);
    this.expiresMs = Date.parse(until);
    const leftMs = this.expiresMs - nowMs;
    if (leftMs > CERTIFICATE_NOTICE_MS) return;
    this.#logger.warn(`the TLS certificate ${leftMs > 0 ? "expires soon" : "has expired"}`, {
      until,
    });
  }

  #look(changed: (material: TlsMaterial) => void): void {
    this.#tellOfEnd();
    let content = "";
    try {
      const material = read(this.#config);
      content = contentOf(material);
      if (content === contentOf(this.#material) || content === this.#refused) return;
      check(material);
      changed(material);
      this.#material = material;
      this.#refused = "";
      this.#endLookMs = -Infinity;
      this.#logger.info("new TLS certificate loaded");
      this.#tellOfEnd();
    } catch (error) {
      const reason = reasonOf(error);
      if (this.#refused === (content || reason)) return;
      this.#refused = content || reason;
      this.#logger.error("the changed TLS certificate does not load: the former one stays", {
        reason,
      });
    }
  }
}

/** Reads the files for TLS with a server that is followed. Throws CertificateError. */
export function readSourceTls({ certFile, keyFile, caFile }: SourceTls): Partial<TlsMaterial> {
  try {
    const material = {
      ca: caFile === "" ? undefined : readPem(caFile, "CERTIFICATE"),
      cert: certFile === "" ? undefined : readPem(certFile, "CERTIFICATE"),
      key: keyFile === "" ? undefined : readPem(keyFile, "PRIVATE KEY"),
    };
    if (material.ca !== undefined) new X509Certificate(material.ca);
    createSecureContext(material);
    return material;
  } catch (error) {
    throw new CertificateError(`Cannot use the files for TLS: ${reasonOf(error)}`);
  }
}

function read({ certFile, keyFile, caFile, authClients }: TlsConfig): TlsMaterial {
  return {
    cert: readPem(certFile, "CERTIFICATE"),
    key: readPem(keyFile, "PRIVATE KEY"),
    ...(caFile === "" ? {} : { ca: readPem(caFile, "CERTIFICATE") }),
    authClients,
  };
}

/** Reads a PEM file that must have a block of this kind. */
function readPem(path: string, kind: "CERTIFICATE" | "PRIVATE KEY"): Buffer {
  const text = readPemFile(path);
  if (text.toString("latin1").includes(`${kind}-----`)) return text;
  throw new Error(`${path} has no line like -----BEGIN ${kind}-----: it must be in PEM`);
}

/** Throws what is wrong with a certificate. Not every runtime does when it takes one. */
function check({ cert, key, ca }: TlsMaterial): void {
  if (ca !== undefined) new X509Certificate(ca);
  if (!new X509Certificate(cert).checkPrivateKey(createPrivateKey(key))) {
    throw new Error("the key is not that of the certificate");
  }
  // What TLS itself refuses, such as a key that is too short.
  createSecureContext({ cert, key, ca });
}

function contentOf({ cert, key, ca }: TlsMaterial): string {
  return [cert, key, ca].map((part?: Buffer) => part?.toString("latin1") ?? "").join("\0");
}

function reasonOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}
