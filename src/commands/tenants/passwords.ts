import type { Bytes } from "../../base/bytes.ts";

const PREFIX = "balsa_";
const DIGITS = 40;
const PASSWORD_FORMAT = new RegExp(`^${PREFIX}[0-9a-f]{${DIGITS}}$`);

export function newTenantPassword(randomHex: (digits: number) => Bytes): Bytes {
  return PREFIX + randomHex(DIGITS);
}

/**
 * Whether a password or token has the format of a tenant's password. Such a password never
 * authenticates as the default user, even if that user accepts any password. Otherwise the
 * application of a removed tenant would continue on the default tenant's data.
 */
export function isTenantPassword(text: Bytes): boolean {
  return PASSWORD_FORMAT.test(text);
}
