import { Buffer } from "node:buffer";
import { createHash } from "node:crypto";
import { promisify } from "node:util";
import { constants, gunzip, zstdCompress, zstdDecompress } from "node:zlib";
import { freeMemory } from "../../base/bytes.ts";
import { BackupError } from "./copy_file.ts";

/**
 * Converts content to the stored bytes of an object and back, by compression and optional
 * encryption.
 */
export interface Sealer {
  seal(content: Uint8Array): Promise<Uint8Array>;
  /** Throws KeyError or another BackupError. */
  open(bytes: Uint8Array): Promise<Uint8Array>;
  /** Whether `seal` would encrypt these bytes in the same way. */
  isCurrent(bytes: Uint8Array): Promise<boolean>;
}

/** None of the given keys opens an object. */
export class KeyError extends BackupError {
  override name = "KeyError";
}

/** The first bytes of an object: how it is compressed, and whether it is encrypted. */
const HEADS = [
  { text: "balsa1 \n", packing: "gzip", isEncrypted: false },
  { text: "balsa1e\n", packing: "gzip", isEncrypted: true },
  { text: "balsa2 \n", packing: "zstd", isEncrypted: false },
  { text: "balsa2e\n", packing: "zstd", isEncrypted: true },
] as const;
const HEAD_BYTES = 8;
const NONCE_BYTES = 12;
/** The maximum size of an object's content. */
const CONTENT_BYTES_MAX = 1024 * 1024 * 1024;
const HASH_DIGITS = 32;
const OUTPUT_BYTES_MIN = 1024;
const OUTPUT_BYTES_MAX = 1024 * 1024;

/**
 * These parameters give gzip's ratio in at most two thirds of its time. They use a small hash
 * table, longer matches, and steps of several bytes where nothing matches.
 */
const ZSTD = {
  [constants.ZSTD_c_compressionLevel]: 1,
  [constants.ZSTD_c_windowLog]: 17,
  [constants.ZSTD_c_hashLog]: 12,
  [constants.ZSTD_c_minMatch]: 7,
  [constants.ZSTD_c_targetLength]: 4,
};

const compress = promisify(zstdCompress);
/** Earlier releases also wrote objects with gzip. */
const decompress = { gzip: promisify(gunzip), zstd: promisify(zstdDecompress) };

/**
 * Compresses objects. With keys of 32 bytes, it encrypts them with AES-256-GCM and the first key,
 * and decrypts them with any.
 */
export function makeSealer(secrets: readonly Uint8Array[] = []): Sealer {
  const keys = secrets.map((secret) =>
    crypto.subtle.importKey("raw", new Uint8Array(secret), "AES-GCM", /* extractable */ false, [
      "encrypt",
      "decrypt",
    ])
  );
  const hasKeys = keys.length > 0;
  return {
    async seal(content) {
      const packed = await pack(content);
      const { text } = HEADS.find((h) => h.packing === "zstd" && h.isEncrypted === hasKeys)!;
      const head = Buffer.from(text);
      if (!hasKeys) return joinAndFree([head, packed]);
      const iv = crypto.getRandomValues(new Uint8Array(NONCE_BYTES));
      const sealed = await crypto.subtle.encrypt({ name: "AES-GCM", iv }, await keys[0], packed);
      freeMemory(packed);
      return joinAndFree([head, iv, new Uint8Array(sealed)]);
    },
    async isCurrent(bytes) {
      if (headOf(bytes)?.isEncrypted !== hasKeys) return false;
      return !hasKeys || await decrypt(keys.slice(0, 1), bytes) !== undefined;
    },
    async open(bytes) {
      const head = headOf(bytes);
      if (head === undefined) {
        throw new BackupError("an object is not Balsa's, or of a newer release");
      }
      if (head.isEncrypted && !hasKeys) {
        throw new KeyError("it is encrypted: name its key with --backup-key-file");
      }
      const packed = head.isEncrypted ? await decrypt(keys, bytes) : bytes.subarray(HEAD_BYTES);
      if (packed === undefined) {
        throw new KeyError("the key of --backup-key-file is not the one of this backup");
      }
      try {
        return await decompress[head.packing](packed, { maxOutputLength: CONTENT_BYTES_MAX });
      } catch (cause) {
        throw new BackupError("an object is damaged", { cause });
      }
    },
  };
}

function joinAndFree(parts: readonly Uint8Array[]): Uint8Array {
  const joined = Buffer.concat(parts);
  parts.forEach(freeMemory);
  return joined;
}

function pack(content: Uint8Array): ReturnType<typeof compress> {
  // Large output chunks mean few calls to the compression thread.
  const expectedBytes = Math.ceil(content.length / 4);
  const chunkSize = Math.min(OUTPUT_BYTES_MAX, Math.max(OUTPUT_BYTES_MIN, expectedBytes));
  return compress(content, { params: ZSTD, chunkSize });
}

function headOf(bytes: Uint8Array): typeof HEADS[number] | undefined {
  const start = Buffer.from(bytes.subarray(0, HEAD_BYTES)).toString("latin1");
  return HEADS.find(({ text }) => text === start);
}

/** Decrypts an object. Undefined if none of the keys fits. */
async function decrypt(
  keys: readonly Promise<CryptoKey>[],
  bytes: Uint8Array,
): Promise<Uint8Array | undefined> {
  const body = new Uint8Array(bytes.subarray(HEAD_BYTES));
  const algorithm = { name: "AES-GCM", iv: body.subarray(0, NONCE_BYTES) };
  for (const key of keys) {
    const packed = await crypto.subtle.decrypt(algorithm, await key, body.subarray(NONCE_BYTES))
      .catch(() => undefined);
    if (packed !== undefined) return new Uint8Array(packed);
  }
  return undefined;
}

/** The hash that ends an object's name, which reveals damage to the object. */
export function hashOf(bytes: Uint8Array): string {
  return createHash("sha256").update(bytes).digest("hex").slice(0, HASH_DIGITS);
}
