import { Buffer } from "node:buffer";
import { readFileSync } from "node:fs";
import { resolve } from "node:path";
import { DAY_MS } from "../../src/base/dates.ts";
import { asUtf8 } from "../../src/base/decode_text.ts";
import type { BackupConfig, BackupLocation } from "../../src/server/config.ts";
import { UsageError } from "../usage_error.ts";
import { messageOf } from "../../src/base/errors.ts";
import type { ServeSettings } from "./flags.ts";

const KEY_BYTES = 32;
const KEEP_DEFAULT = [{ count: 7, periodMs: DAY_MS }, { count: 4, periodMs: 7 * DAY_MS }];
const FLAGS_NEEDING_LOCATION = ["backup-keep", "backup-key-file"] as const;

/** The continuous backups of a node; undefined without them. Throws UsageError. */
export function backupConfig(settings: ServeSettings): BackupConfig | undefined {
  const url = settings["backup-to"];
  if (url === undefined) {
    for (const name of FLAGS_NEEDING_LOCATION) {
      if (settings[name] === undefined) continue;
      throw new UsageError(`--${name} needs a backup location: --backup-to`);
    }
    return undefined;
  }
  return {
    ...backupLocation(url, settings),
    keep: settings["backup-keep"] ?? KEEP_DEFAULT,
    snapshotEveryMs: settings["backup-every"],
    logEveryMs: settings["backup-log-every"],
  };
}

/** A backup location with its access settings. Throws UsageError. */
export function backupLocation(
  url: string,
  settings: Pick<
    ServeSettings,
    "backup-key-file" | "backup-endpoint" | "backup-region" | "backup-url-style"
  >,
): BackupLocation {
  const keyFile = settings["backup-key-file"];
  return {
    url,
    endpoint: settings["backup-endpoint"],
    region: settings["backup-region"],
    urlStyle: settings["backup-url-style"],
    ...keyFile === undefined ? {} : { keys: readKeys(keyFile), keyFile: resolve(keyFile) },
  };
}

/** The keys in a file: 32 raw bytes, or one key on each line, in hex or in base64. Throws UsageError. */
export function readKeys(path: string): Uint8Array[] {
  let text: string;
  try {
    const bytes = readFileSync(path);
    if (bytes.length === KEY_BYTES) return [bytes];
    text = Buffer.from(asUtf8(bytes)).toString("latin1");
  } catch (error) {
    throw new UsageError(`--backup-key-file: cannot read ${path}: ${messageOf(error)}`);
  }
  const noKeyError = (where: string) =>
    new UsageError(
      `--backup-key-file: ${where} has no 32-byte key: create one with openssl rand -hex 32`,
    );
  const keys = text.split(/\r\n?|\n/).flatMap((raw, at) => {
    const line = raw.trim();
    if (line === "" || line.startsWith("#")) return [];
    if (/^[0-9a-f]{64}$/i.test(line)) return [Buffer.from(line, "hex")];
    if (/^[A-Za-z0-9+/]{43}=?$/.test(line)) return [Buffer.from(line, "base64")];
    throw noKeyError(at === 0 ? path : `line ${at + 1} of ${path}`);
  });
  if (keys.length === 0) throw noKeyError(path);
  return keys;
}
