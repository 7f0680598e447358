// The flags that name the certificate of a listener, which nodes and proxies share.
import { resolve } from "node:path";
import type { SourceTls, TlsConfig } from "../src/server/config.ts";
import { UsageError } from "./usage_error.ts";

export const TLS_FILES = ["tls-cert-file", "tls-key-file", "tls-ca-cert-file"] as const;

type TlsFileSettings =
  & { readonly [Flag in typeof TLS_FILES[number]]?: string }
  & { readonly "tls-auth-clients"?: TlsConfig["authClients"] };

/** Absolute paths, as the files are read again when the working directory may be gone. */
export function tlsFiles(settings: TlsFileSettings): SourceTls {
  const absolute = (file: string | undefined) => file ? resolve(file) : "";
  return {
    certFile: absolute(settings["tls-cert-file"]),
    keyFile: absolute(settings["tls-key-file"]),
    caFile: absolute(settings["tls-ca-cert-file"]),
  };
}

/**
 * The files of a TLS listener, and whether its clients need a certificate. By default they do if
 * there is a CA file, or with `hasOtherAuthorities`. Throws UsageError.
 */
export function listenerFiles(
  settings: TlsFileSettings,
  hasOtherAuthorities: boolean = false,
): Pick<TlsConfig, "certFile" | "keyFile" | "caFile" | "authClients"> {
  const { certFile, keyFile, caFile } = tlsFiles(settings);
  if (certFile === "" || keyFile === "") {
    throw new UsageError("TLS needs a certificate: set --tls-cert-file and --tls-key-file");
  }
  const hasAuthorities = caFile !== "" || hasOtherAuthorities;
  const authClients = settings["tls-auth-clients"] ?? (hasAuthorities ? "yes" : "no");
  if (authClients !== "no" && caFile === "") {
    throw new UsageError(`--tls-auth-clients ${authClients} needs --tls-ca-cert-file`);
  }
  return { certFile, keyFile, caFile, authClients };
}
