import { assert } from "../../base/assert.ts";
import type { Bytes } from "../../base/bytes.ts";
import { signedLittleEndian } from "../../base/fixed_integers.ts";
import { Crc64 } from "./crc64.ts";
import { OPCODE } from "./value.ts";

import { FOOTER_BYTES, VERSION } from "./footer.ts";
import { writeLength, writeString } from "./writer.ts";

/**
 * Writes an RDB file as Redis 7.0 does. Each method returns the next bytes of the file. The keys of
 * a database must be written consecutively and without duplicates, or Redis will not load the file.
 */
export class RdbFileWriter {
  readonly #checksum = new Crc64();
  #db: number | undefined;

  /** The header, with metadata fields such as `redis-ver`. */
  header(auxFields: Readonly<Record<string, string>>): Bytes {
    const parts = Object.entries(auxFields).map(([name, value]) =>
      opcode(OPCODE.aux) + writeString(name) + writeString(value)
    );
    return this.#addToChecksum(`REDIS${String(VERSION).padStart(4, "0")}${parts.join("")}`);
  }

  /** Libraries as FUNCTION DUMP returns them; they precede all keys. */
  functions(payload: Bytes): Bytes {
    assert(this.#db === undefined, "functions stand before all keys");
    return this.#addToChecksum(withoutFooter(payload));
  }

  /** A key with its value as DUMP returns it. `expireAtMs` is a Unix time; undefined for none. */
  key(db: number, key: Bytes, payload: Bytes, expireAtMs?: number): Bytes {
    const value = withoutFooter(payload);
    let prefix = "";
    if (db !== this.#db) prefix += opcode(OPCODE.selectDb) + writeLength(db);
    this.#db = db;
    if (expireAtMs !== undefined) {
      prefix += opcode(OPCODE.expiryMs) + signedLittleEndian(BigInt(expireAtMs), 8);
    }
    return this.#addToChecksum(prefix + value[0] + writeString(key) + value.slice(1));
  }

  /** The end, with the checksum. */
  end(): Bytes {
    const end = this.#addToChecksum(opcode(OPCODE.end));
    return end + this.#checksum.digest;
  }

  #addToChecksum(bytes: Bytes): Bytes {
    this.#checksum.add(bytes);
    return bytes;
  }
}

function opcode(code: number): Bytes {
  return String.fromCharCode(code);
}

function withoutFooter(payload: Bytes): Bytes {
  assert(payload.length >= FOOTER_BYTES, "a payload has a footer");
  return payload.slice(0, -FOOTER_BYTES);
}
