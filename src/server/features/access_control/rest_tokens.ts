import { Buffer } from "node:buffer";
import { createHmac, timingSafeEqual } from "node:crypto";
import type { Bytes } from "../../../base/bytes.ts";
import {
  encodeRestToken,
  parseRestToken,
  SET_TOKEN_KEY,
  TOKEN_KEY_NAME,
} from "../../../commands/acl/rest_token.ts";
import { ErrorReply, type Reply } from "../../../resp/reply.ts";
import type { SettingsTable } from "../../../storage/metadata/settings.ts";
import type { RunStep } from "../../clients/inner_session.ts";
import type { AccessControl, Origin } from "./access_control.ts";

export interface RestTokensOptions {
  readonly access: AccessControl;
  readonly settings: SettingsTable;
  readonly runStep: RunStep;
}

/** Issues and verifies the tokens of ACL RESTTOKEN. A token is valid as long as its password is. */
export class RestTokens {
  readonly #options: RestTokensOptions;

  constructor(options: RestTokensOptions) {
    this.#options = options;
  }

  /** Returns a token for a verified password. `newKey` is used if the cluster has no key yet. */
  async issue(user: Bytes, password: Bytes, newKey: Bytes): Promise<Reply> {
    const { access, settings, runStep } = this.#options;
    if (settings.find(TOKEN_KEY_NAME) === undefined) {
      const reply = await runStep(SET_TOKEN_KEY, [TOKEN_KEY_NAME, newKey]);
      if (reply instanceof ErrorReply) return reply;
    }
    const secret = signature(settings.find(TOKEN_KEY_NAME)!, user, access.hashOf(user, password));
    return encodeRestToken({ kind: "signed", user, secret });
  }

  /** The name of a valid token's user; undefined for any other text. */
  userOf(text: Bytes, client: Origin): Bytes | undefined {
    const token = parseRestToken(text);
    if (token === undefined) return undefined;
    const { kind, user, secret } = token;
    const isValid = kind === "plain"
      ? this.#options.access.checkPassword(user, secret, client)
      : this.#isSigned(user, Buffer.from(secret, "latin1"), client);
    return isValid ? user : undefined;
  }

  #isSigned(name: Bytes, given: Buffer, client: Origin): boolean {
    const user = this.#options.access.user(name);
    if (user?.isOn !== true) return false;
    if (user.noPass) return this.#options.access.trusts(client);
    const key = this.#options.settings.find(TOKEN_KEY_NAME);
    return key !== undefined && user.passwords.some((hash) => {
      const expected = Buffer.from(signature(key, name, hash));
      return expected.length === given.length && timingSafeEqual(expected, given);
    });
  }
}

/**
 * Signs a user's password hash. Without the cluster's key, a token does not help to guess the
 * password, and the hash that ACL LIST shows does not help to forge a token.
 */
function signature(key: Bytes, user: Bytes, passwordHash: Bytes): Bytes {
  return createHmac("sha256", key).update(passwordHash + user, "latin1").digest("hex");
}
