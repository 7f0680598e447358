import process from "node:process";
import * as v from "valibot";
import { type Clock, SYSTEM_CLOCK, within } from "../../base/clock.ts";
import { readTextFile } from "../../runtime/text_file.ts";
import { parseJson } from "../../transport/json.ts";
import { assertMetadataAllowed, awsProfile, type Environment } from "./aws_profile.ts";
import type { ChainOptions } from "./aws_providers.ts";
import { errorReason, rootOf } from "./xml.ts";
import { messageOf } from "../../base/errors.ts";

/** The credentials that sign requests to S3. */
export interface S3Credentials {
  readonly accessKeyId: string;
  readonly secretAccessKey: string;
  readonly sessionToken?: string;
  /** In Unix milliseconds; absent if they do not expire. */
  readonly expiresMs?: number;
}

const TIMEOUT_MS = 15_000;
/** Credentials without an expiry are read again this often, as their file may be replaced. */
const REREAD_MS = 60_000;
/** Credentials with an expiry are renewed this long before it, or after half their lifetime. */
const RENEW_BEFORE_MS = 300_000;
const RENEW_PAUSE_MS_MIN = 1000;

const CONTAINER_URL = "AWS_CONTAINER_CREDENTIALS_FULL_URI";
/** How the SDK says that a source is not configured. */
const UNSET_SOURCE =
  /[Ss]kipping|^Unable to find env|^Could not resolve cred|could not be found|did not contain|not specified/;
/** The settings by which a profile has credentials. */
const PROFILE_SOURCE =
  /^(aws_access_key_id|role_arn|credential_process|sso_(session|start_url)|login_session)$/;

const NonEmptySchema = v.pipe(v.string(), v.nonEmpty());
/** What the endpoint of a container returns. */
const IssuedSchema = v.object({
  AccessKeyId: NonEmptySchema,
  SecretAccessKey: NonEmptySchema,
  SessionToken: v.nullish(v.string()),
  Token: v.nullish(v.string()),
  Expiration: v.nullish(v.string()),
});

/** Keeps credentials, and renews them before they expire. */
export class CredentialCache {
  readonly #load: () => Promise<S3Credentials>;
  readonly #clock: Clock;
  #current: S3Credentials | undefined;
  /** In Unix milliseconds. */
  #renewMs = 0;
  #loading: Promise<S3Credentials> | undefined;

  constructor(load: () => Promise<S3Credentials>, clock: Clock) {
    this.#load = load;
    this.#clock = clock;
  }

  /** Rejects if there are no valid credentials, and none can be loaded. */
  get(): Promise<S3Credentials> {
    if (this.#current !== undefined && this.#clock.wallMs() < this.#renewMs) {
      return Promise.resolve(this.#current);
    }
    return this.#loading ??= this.#renew().finally(() => this.#loading = undefined);
  }

  /** Drops credentials that the server has refused, so that the next `get` loads new ones. */
  invalidate(credentials: S3Credentials): void {
    if (this.#current === credentials) this.#current = undefined;
  }

  async #renew(): Promise<S3Credentials> {
    try {
      this.#current = await this.#load();
    } catch (error) {
      // Keep using the current credentials if they have an expiry that is still ahead.
      if ((this.#current?.expiresMs ?? 0) <= this.#clock.wallMs()) throw error;
    }
    const current = this.#current!;
    const nowMs = this.#clock.wallMs();
    // NaN: the credentials have no expiry.
    const leftMs = (current.expiresMs ?? NaN) - nowMs;
    const usableMs = Math.max(RENEW_PAUSE_MS_MIN, leftMs / 2, leftMs - RENEW_BEFORE_MS);
    this.#renewMs = nowMs + (Number.isNaN(leftMs) ? REREAD_MS : usableMs);
    return current;
  }
}

/**
 * Gets credentials from the source that AWS's SDK chooses. Rejects with a message that holds no
 * secret.
 */
export async function loadCredentials(region: string): Promise<S3Credentials> {
  const environment = process.env;
  const profile = await awsProfile(environment);
  const { AWS_ACCESS_KEY_ID: id, AWS_SECRET_ACCESS_KEY: secret } = environment;
  if (environment.AWS_PROFILE || !id) await assertMetadataAllowed(environment, profile);
  const reasons: string[] = [];
  const onSourceSkipped = (reason: string) => {
    if (!UNSET_SOURCE.test(reason)) reasons.push(reason);
  };
  const found = await fromChain({ profile, region, timeoutMs: TIMEOUT_MS, onSourceSkipped });
  if (found !== undefined) return found;
  // Handle two cases that the SDK does not: keys in the environment with a profile that has no
  // credentials, and a container endpoint that the SDK refuses.
  const hasSource = [...profile.settings.keys()].some((key) => PROFILE_SOURCE.test(key));
  if (id && secret && !hasSource) return fromKeys(id, secret, environment.AWS_SESSION_TOKEN);
  const url = environment[CONTAINER_URL];
  if (url) return await fromContainer(environment, url);
  throw new Error(
    "no credentials for S3: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, " +
      `AWS_WEB_IDENTITY_TOKEN_FILE and AWS_ROLE_ARN, ${CONTAINER_URL}, or the profile ` +
      `"${profile.name}" in ${profile.credentialsPath}, or give the EC2 instance a role ` +
      `(${[...new Set(reasons.map(withoutSecrets))].join("; ") || "instance metadata have none"})`,
  );
}

function fromKeys(accessKeyId: string, secretAccessKey: string, token?: string): S3Credentials {
  return { accessKeyId, secretAccessKey, sessionToken: token || undefined };
}

/**
 * Runs the SDK's credential chain. Returns undefined if no source has credentials. A timeout is
 * added here, because the SDK has none for `credential_process`.
 */
async function fromChain(options: ChainOptions): Promise<S3Credentials | undefined> {
  const { identityFromChain } = await import("./aws_providers.ts");
  try {
    const identity = await within(SYSTEM_CLOCK, TIMEOUT_MS, identityFromChain(options), () => {
      throw new Error("timeout");
    });
    const { accessKeyId, secretAccessKey, sessionToken, expiration } = identity;
    const expiry = expiration && { expiresMs: expiration.getTime() };
    return { ...fromKeys(accessKeyId, secretAccessKey, sessionToken), ...expiry };
  } catch (error) {
    const { name, message } = error as Error;
    if (message === "Could not load credentials from any providers") return undefined;
    const reason = /Error$/.test(name) ? message : `${name}: ${message}`;
    throw new Error(`no credentials for S3: ${withoutSecrets(reason)}`);
  }
}

/** Redacts a `credential_process` failure, whose command line and output may contain secrets. */
function withoutSecrets(reason: string): string {
  return reason.startsWith("Command failed") ? "credential_process failed" : reason;
}

/**
 * Fetches container credentials without the SDK, which refuses both a plain HTTP endpoint on
 * another container and a token with a line break.
 */
async function fromContainer(environment: Environment, url: string): Promise<S3Credentials> {
  const { AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE: file } = environment;
  const token = file ? readToken(file) : environment.AWS_CONTAINER_AUTHORIZATION_TOKEN;
  if (token !== undefined && !/^[ -~]*$/.test(token)) {
    throw containerError("the authorization token must be one line of ASCII");
  }
  const issued = parseJson(IssuedSchema, await askContainer(url, token));
  if (issued === undefined) {
    throw containerError("the answer has no AccessKeyId and SecretAccessKey");
  }
  const { AccessKeyId, SecretAccessKey, SessionToken, Token, Expiration } = issued;
  const expiresMs = Date.parse(Expiration ?? "") || undefined;
  const sessionToken = SessionToken ?? Token ?? undefined;
  return { ...fromKeys(AccessKeyId, SecretAccessKey, sessionToken), expiresMs };
}

function readToken(path: string): string {
  try {
    return readTextFile(path).trim();
  } catch (error) {
    throw containerError(`cannot read ${path}: ${messageOf(error)}`);
  }
}

async function askContainer(url: string, token: string | undefined): Promise<string> {
  const headers: Record<string, string> = token ? { authorization: token } : {};
  let response: Response;
  let answer: string;
  try {
    const signal = AbortSignal.timeout(TIMEOUT_MS);
    response = await fetch(url, { headers, redirect: "manual", signal });
    answer = await response.text();
  } catch (error) {
    throw containerError(messageOf(error));
  }
  if (!response.ok) throw containerError(errorReason(response.status, rootOf(answer)));
  return answer;
}

function containerError(reason: string): Error {
  return new Error(`no credentials for S3 from ${CONTAINER_URL}: ${reason}`);
}
