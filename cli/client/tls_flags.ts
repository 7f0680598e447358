import type { Buffer } from "node:buffer";
import type { TlsClientOptions } from "../../src/sockets/types.ts";
import { messageOf } from "../../src/base/errors.ts";
import { type FlagTable, type Settings, switchFlag } from "../flags.ts";
import * as kinds from "../value_kinds.ts";
import { UsageError } from "../usage_error.ts";
import { readPemBlocks } from "../../src/runtime/text_file.ts";

/** The TLS flags of a client, named as in redis-cli. */
export const TLS_FLAGS = {
  tls: switchFlag("connect with TLS"),
  cacert: {
    kind: kinds.text("FILE"),
    help: "CA certificates to verify the server (PEM)",
    defaultText: "the system's and Mozilla's",
    notInEnvironment: true,
  },
  cert: {
    kind: kinds.text("FILE"),
    help: "certificate of this client (PEM)",
    notInEnvironment: true,
  },
  key: {
    kind: kinds.text("FILE"),
    help: "private key of the certificate (PEM)",
    notInEnvironment: true,
  },
  insecure: switchFlag("with --tls: accept any certificate"),
} as const satisfies FlagTable;

export type TlsSettings = Settings<typeof TLS_FLAGS>;

/** Returns the options of a TLS connection; undefined without TLS. Throws UsageError. */
export function tlsOptions(
  settings: Partial<TlsSettings>,
  usesTls = settings.tls,
): TlsClientOptions | undefined {
  if (usesTls !== true) return undefined;
  if ((settings.cert === undefined) !== (settings.key === undefined)) {
    throw new UsageError("--cert and --key must be given together");
  }
  return {
    ca: readPemOfFlag("cacert", settings),
    cert: readPemOfFlag("cert", settings),
    key: readPemOfFlag("key", settings),
    verifies: settings.insecure ? "nothing" : "name",
  };
}

function readPemOfFlag(
  flag: "cacert" | "cert" | "key",
  settings: Partial<TlsSettings>,
): Buffer | undefined {
  const path = settings[flag];
  if (path === undefined) return undefined;
  try {
    return readPemBlocks(path, flag === "key" ? "PRIVATE KEY" : "CERTIFICATE");
  } catch (error) {
    throw new UsageError(`--${flag}: ${messageOf(error)}`);
  }
}
