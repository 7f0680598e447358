import { Buffer } from "node:buffer";
import { X509Certificate } from "node:crypto";
import { minOf } from "../base/arrays.ts";
import { SYSTEM_CLOCK } from "../base/clock.ts";
import { DAY_MS } from "../base/dates.ts";
import { messageOf } from "../base/errors.ts";
import type { Logger } from "../base/log.ts";
import { isExpiring, mostUrgent } from "../sockets/certificates.ts";
import { checkContext } from "../sockets/tls.ts";
import type { TlsMaterial } from "../sockets/types.ts";
import type { SourceTls, TlsConfig } from "../server/config.ts";
import { readPemBlocks } from "../runtime/text_file.ts";
import {
  assertLoadable,
  type Defect,
  defectsOf,
  expiriesOf,
  type NamedExpiry,
} from "./certificate_check.ts";
import type { CertificateHealth } from "./health/report.ts";

/** The interval at which the files are read again. */
const RELOAD_MS = 2000;

/** Thrown if the TLS files cannot be used at startup. The message says why. */
export class CertificateError extends Error {
  override name = "CertificateError";
}

/**
 * The certificate files of a node. They are read again every few seconds and compared by content.
 * New files replace the current ones only if they load and add no new kind of defect. At startup
 * there is no alternative, so a certificate with defects is used, and reported.
 */
export class CertificateFiles {
  #material: TlsMaterial;
  #expiries: readonly NamedExpiry[] = [];
  /** The defects of the certificate in use. */
  #defects: readonly Defect[] = [];
  /** Why the current content of the files is not in use; undefined if it is. */
  #rejection: string | undefined;
  /** The Unix time at which the problems of the certificate in use are logged again. */
  #reminderDueMs = 0;
  readonly #config: TlsConfig;
  readonly #logger: Logger;
  readonly #onChange: (material: TlsMaterial) => void;
  readonly #timer: ReturnType<typeof setInterval>;

  /** `onChange` is called with each new certificate. Throws CertificateError. */
  constructor(config: TlsConfig, logger: Logger, onChange: (material: TlsMaterial) => void) {
    this.#config = config;
    this.#logger = logger;
    this.#onChange = onChange;
    try {
      this.#material = readMaterial(config);
      assertLoadable(this.#material);
      checkContext(this.#material);
      this.#inspect(SYSTEM_CLOCK.wallMs());
      this.#logProblems(SYSTEM_CLOCK.wallMs());
    } catch (error) {
      throw new CertificateError(`Cannot use the TLS certificate: ${messageOf(error)}`);
    }
    this.#timer = setInterval(() => this.#checkFiles(), RELOAD_MS);
    this.#timer.unref?.();
  }

  get material(): TlsMaterial {
    return this.#material;
  }

  /** The certificate's status for the health model. */
  get health(): CertificateHealth {
    // The health model reports a passed `certificateExpiresMs` itself, so omit the same defect.
    const isExpired = this.#expiry.atMs < SYSTEM_CLOCK.wallMs();
    const defects = isExpired
      ? this.#defects.filter(({ kind }) => kind !== "expired")
      : this.#defects;
    return {
      certificateExpiresMs: this.#expiry.atMs,
      certificateNoticeMs: this.#expiry.noticeMs,
      certificateAuthority: this.#expiry.authority,
      certificateDefect: defects.length === 0 ? undefined : textOf(defects),
      certificateRejection: this.#rejection,
    };
  }

  /** Reads the files immediately, and logs the outcome even if it is not new. */
  reload(): void {
    const previousMaterial = this.#material;
    this.#rejection = undefined;
    this.#checkFiles();
    if (this.#material === previousMaterial && this.#rejection === undefined) {
      this.#logger.info("the TLS certificate is unchanged");
    }
  }

  stop(): void {
    clearInterval(this.#timer);
  }

  /** The most urgent expiry among the node's certificate and its CAs. */
  get #expiry(): NamedExpiry {
    return mostUrgent(this.#expiries, SYSTEM_CLOCK.wallMs())!;
  }

  #defectsOf(material: TlsMaterial, former?: TlsMaterial): readonly Defect[] {
    const { port, httpPort, peers } = this.#config;
    const isServer = [port, httpPort, peers].some((each) => each !== "off");
    const nowMs = SYSTEM_CLOCK.wallMs();
    return defectsOf(material, { nowMs, isServer, isForPeers: peers !== "off", former });
  }

  /** Checks the certificate in use again, because the passing of time may add or cure a defect. */
  #reviewCertificate(): void {
    const nowMs = SYSTEM_CLOCK.wallMs();
    const isReminderDue = nowMs >= this.#reminderDueMs;
    const isStillValid = this.#defects.length === 0 && nowMs < this.#expiry.atMs;
    if (isStillValid && !isReminderDue) return;
    const previousDefects = textOf(this.#defects);
    this.#inspect(nowMs);
    if (isReminderDue || textOf(this.#defects) !== previousDefects) this.#logProblems(nowMs);
  }

  /** Finds the expiries and the defects of the certificate in use. */
  #inspect(nowMs: number): void {
    this.#expiries = expiriesOf(this.#material, nowMs);
    this.#defects = this.#defectsOf(this.#material);
  }

  /**
   * Logs the defects, or else a near expiry. The reminder follows after a day, or earlier if the
   * warning period of an expiry begins.
   */
  #logProblems(nowMs: number): void {
    const warningTimesMs = this.#expiries.map(({ atMs, noticeMs }) => atMs - noticeMs);
    this.#reminderDueMs = minOf([nowMs + DAY_MS, ...warningTimesMs.filter((ms) => ms > nowMs)]);
    const reason = textOf(this.#defects);
    const { atMs, authority } = this.#expiry;
    if (reason !== "") this.#logger.error("the TLS certificate in use is invalid", { reason });
    else if (isExpiring(this.#expiry, nowMs)) {
      this.#logger.warn("the TLS certificate expires soon", {
        until: new Date(atMs).toISOString(),
        authority,
      });
    }
  }

  /**
   * Reloads the files. Rejected files are checked again each time, because they may become valid.
   */
  #checkFiles(): void {
    try {
      this.#reviewCertificate();
      const material = readMaterial(this.#config);
      if (contentOf(material) !== contentOf(this.#material)) this.#replace(material);
      this.#rejection = undefined;
    } catch (error) {
      const reason = messageOf(error);
      if (this.#rejection === reason) return;
      this.#rejection = reason;
      const message = "the changed TLS certificate does not load: the previous one stays in use";
      this.#logger.error(message, { reason });
    }
  }

  /** Throws the reason if the files are rejected. */
  #replace(material: TlsMaterial): void {
    assertLoadable(material);
    const newDefects = this.#defectsOf(material, this.#material).filter(({ kind }) =>
      !this.#defects.some((known) => known.kind === kind)
    );
    if (newDefects.length > 0) throw new Error(textOf(newDefects));
    // The runtime's TLS library may have further requirements.
    checkContext(material);
    this.#onChange(material);
    this.#material = material;
    this.#logger.info("new TLS certificate loaded");
    this.#inspect(SYSTEM_CLOCK.wallMs());
    this.#logProblems(SYSTEM_CLOCK.wallMs());
  }
}

function textOf(defects: readonly Defect[]): string {
  return defects.map(({ text }) => text).join("; ");
}

/** Reads the TLS files for the connection to a REPLICAOF source. Throws CertificateError. */
export function readSourceTls({ certFile, keyFile, caFile }: SourceTls): Partial<TlsMaterial> {
  try {
    const material = {
      ca: caFile === "" ? undefined : readPem(caFile, "CERTIFICATE"),
      cert: certFile === "" ? undefined : readPem(certFile, "CERTIFICATE"),
      key: keyFile === "" ? undefined : readPem(keyFile, "PRIVATE KEY"),
    };
    if (material.ca !== undefined) new X509Certificate(material.ca);
    checkContext(material);
    return material;
  } catch (error) {
    throw new CertificateError(`Cannot use the files for TLS: ${messageOf(error)}`);
  }
}

function readMaterial({ certFile, keyFile, caFile, authClients, policy }: TlsConfig): TlsMaterial {
  return {
    cert: readPem(certFile, "CERTIFICATE"),
    key: readPem(keyFile, "PRIVATE KEY"),
    ...(caFile === "" ? {} : { ca: readPem(caFile, "CERTIFICATE") }),
    authClients,
    policy,
  };
}

/** Reads a PEM file that must have a block of this kind. */
function readPem(path: string, kind: "CERTIFICATE" | "PRIVATE KEY"): Buffer {
  const text = readPemBlocks(path, kind);
  if (text.toString("latin1").includes(`${kind}-----`)) return text;
  throw new Error(`${path} has no line like -----BEGIN ${kind}-----: it must be in PEM`);
}

function contentOf({ cert, key, ca }: TlsMaterial): string {
  return [cert, key, ca].map((part?: Buffer) => part?.toString("latin1") ?? "").join("\0");
}
