/** The allowed versions and ciphers, as options of node:tls. */
export interface TlsPolicy {
  readonly minVersion?: "TLSv1.2" | "TLSv1.3";
  readonly maxVersion?: "TLSv1.2" | "TLSv1.3";
  readonly ciphers?: string;
}
