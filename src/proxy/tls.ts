import { maxOf, minOf } from "../base/arrays.ts";
import { SYSTEM_CLOCK } from "../base/clock.ts";
import { messageOf } from "../base/errors.ts";
import type { Logger } from "../base/log.ts";
import { CERTIFICATE_NOTICE_MS } from "../constants.ts";
import { closeAfter } from "../sockets/tcp.ts";
import { certificatesIn } from "../sockets/certificates.ts";
import { checkContext, connectTls } from "../sockets/tls.ts";
import type { TlsClientOptions } from "../sockets/types.ts";
import type { HostPort } from "../transport/address.ts";
import { failureOfError } from "./failures.ts";

const LOOK_MS = 2000;
const HANDSHAKE_MS = 5000;

/** The files for a proxy's TLS connections. New contents replace those in use if they load. */
export class ProxyCertificates {
  options: TlsClientOptions = {};
  readonly #read: () => TlsClientOptions;
  /** When the file of each flag ceases to be of use, as Unix time. */
  #expiresMs = { "--cert": Infinity, "--cacert": Infinity };
  #rejection: string | undefined;

  /** Throws if the files do not load. */
  constructor(read: () => TlsClientOptions) {
    this.#read = read;
    this.#use(read());
  }

  get expiresMs(): number {
    return minOf(Object.values(this.#expiresMs));
  }

  get problems(): readonly string[] {
    const nowMs = SYSTEM_CLOCK.wallMs();
    return Object.entries(this.#expiresMs)
      .filter(([, ms]) => ms - nowMs <= CERTIFICATE_NOTICE_MS)
      .map(([flag, ms]) =>
        `the certificate of ${flag} ${ms < nowMs ? "expired" : "expires"} at ${
          new Date(ms).toISOString()
        }`
      )
      .concat(this.#rejection ?? []);
  }

  /** Reads the files every few seconds, until the result is called. */
  watch(logger: Logger, onChange: () => void): () => void {
    const timer = setInterval(() => {
      this.#rejection = undefined;
      try {
        const options = this.#read();
        if (contentOf(options) === contentOf(this.options)) return;
        this.#use(options);
      } catch (error) {
        this.#rejection = `the changed TLS files do not load, and the previous ones stay in use: ${
          messageOf(error)
        }`;
        return;
      }
      logger.info("new TLS certificates loaded");
      onChange();
    }, LOOK_MS);
    return () => clearInterval(timer);
  }

  #use(options: TlsClientOptions): void {
    const [own, authorities] = [options.cert, options.ca].map(expiriesOf);
    checkContext(options);
    // While a CA is replaced, the file has the old one too.
    this.#expiresMs = {
      "--cert": minOf(own, Infinity),
      "--cacert": maxOf(authorities, 0) || Infinity,
    };
    this.options = options;
  }
}

function contentOf({ ca, cert, key }: TlsClientOptions): string {
  return [ca, cert, key].join("\0");
}

function expiriesOf(pem: TlsClientOptions["cert"]): number[] {
  if (pem === undefined) return [];
  if (!String(pem).includes("CERTIFICATE-----")) {
    throw new Error("a file has no certificate in PEM");
  }
  return certificatesIn(pem).map(({ validTo }) => Date.parse(validTo));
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
