import { minOf } from "../base/arrays.ts";
import { SYSTEM_CLOCK } from "../base/clock.ts";
import { messageOf } from "../base/errors.ts";
import type { Logger } from "../base/log.ts";
import type { CertificateFiles } from "../node/certificate_files.ts";
import { closeAfter } from "../sockets/tcp.ts";
import {
  certificatesIn,
  type Expiry,
  expiryOf,
  isExpiring,
  mostUrgent,
} from "../sockets/certificates.ts";
import { checkContext, connectTls } from "../sockets/tls.ts";
import type { TlsClientOptions } from "../sockets/types.ts";
import type { HostPort } from "../transport/address.ts";
import { failureOfError } from "./failures.ts";
import type { CertificateStatus } from "./pages.ts";

const RELOAD_MS = 2000;
const HANDSHAKE_MS = 5000;

/** The files for a proxy's connections to nodes. New contents replace those in use if they load. */
export class ProxyCertificates implements CertificateStatus {
  options: TlsClientOptions = {};
  readonly #read: () => TlsClientOptions;
  /** The expiry times that apply to the file of each flag. */
  #expiries: Readonly<Record<string, readonly Expiry[]>> = {};
  /** Why the changed files did not load at the last reload; undefined if they did. */
  #rejection: string | undefined;

  /** Throws if the files do not load. */
  constructor(read: () => TlsClientOptions) {
    this.#read = read;
    this.#load(read());
  }

  get expiresMs(): number {
    return minOf(Object.values(this.#expiries).flat().map(({ atMs }) => atMs), Infinity);
  }

  get problems(): readonly string[] {
    const nowMs = SYSTEM_CLOCK.wallMs();
    return Object.entries(this.#expiries).flatMap(([flag, expiries]) =>
      expiryProblems(flag, mostUrgent(expiries, nowMs))
    ).concat(this.#rejection ?? []);
  }

  /** Reloads the files every few seconds. Returns a function that stops the reloading. */
  watch(logger: Logger, onChange: () => void): () => void {
    const timer = setInterval(() => {
      this.#rejection = undefined;
      try {
        const options = this.#read();
        if (contentOf(options) === contentOf(this.options)) return;
        this.#load(options);
      } catch (error) {
        this.#rejection = rejectionProblem(messageOf(error));
        return;
      }
      logger.info("new TLS certificates loaded");
      onChange();
    }, RELOAD_MS);
    return () => clearInterval(timer);
  }

  #load(options: TlsClientOptions): void {
    const [own, authorities] = [options.cert, options.ca].map(expiriesOf);
    checkContext(options);
    // Only the latest expiry counts, because the file also has the old CA during a rotation.
    const latestAuthority = authorities.sort((a, b) => a.atMs - b.atMs).slice(-1);
    this.#expiries = { "--cert": own, "--cacert": latestAuthority };
    this.options = options;
  }
}

/** The current state of the files of the proxy's TLS ports. */
export function listenerStatus(files: CertificateFiles): CertificateStatus {
  return {
    get expiresMs() {
      return files.health.certificateExpiresMs!;
    },
    get problems() {
      const { certificateNoticeMs, certificateAuthority, certificateDefect, certificateRejection } =
        files.health;
      const flag = certificateAuthority === undefined ? "--tls-cert-file" : "--tls-ca-cert-file";
      return [
        ...expiryProblems(flag, { atMs: this.expiresMs, noticeMs: certificateNoticeMs! }),
        ...certificateDefect ? [`--tls-cert-file is invalid: ${certificateDefect}`] : [],
        ...certificateRejection ? [rejectionProblem(certificateRejection)] : [],
      ];
    },
  };
}

/** One problem if the certificate of a flag has expired or soon will, and otherwise none. */
function expiryProblems(flag: string, expiry: Expiry | undefined): string[] {
  const nowMs = SYSTEM_CLOCK.wallMs();
  if (expiry === undefined || !isExpiring(expiry, nowMs)) return [];
  const verb = expiry.atMs < nowMs ? "expired" : "expires";
  return [`the certificate of ${flag} ${verb} at ${new Date(expiry.atMs).toISOString()}`];
}

function rejectionProblem(reason: string): string {
  return `the changed TLS files do not load, and the previous ones stay in use: ${reason}`;
}

function contentOf({ ca, cert, key }: TlsClientOptions): string {
  return [ca, cert, key].join("\0");
}

function expiriesOf(pem: TlsClientOptions["cert"]): Expiry[] {
  if (pem === undefined) return [];
  if (!String(pem).includes("CERTIFICATE-----")) {
    throw new Error("a file has no certificate in PEM");
  }
  return certificatesIn(pem).map(expiryOf);
}

/** Whether an address answers a TLS handshake with a certificate, trusted or not. */
export function speaksTls({ host, port }: HostPort): Promise<boolean> {
  const socket = connectTls({ host, port, verifies: "nothing" }, HANDSHAKE_MS);
  closeAfter(socket, HANDSHAKE_MS);
  return new Promise<boolean>((resolve) => {
    socket.once("secureConnect", () => resolve(true));
    socket.on("error", (error) => resolve(failureOfError(error).reason.includes("certificate")));
    socket.on("close", () => resolve(false));
  }).finally(() => socket.destroy());
}
