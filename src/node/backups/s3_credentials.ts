import { exec } from "node:child_process";
import * as v from "valibot";
import type { Clock } from "../../base/clock.ts";
import { decodeText } from "../../base/decode_text.ts";
import { readTextFile } from "../../runtime/text_file.ts";
import { awsProfile, type Environment } from "./aws_profile.ts";
import { errorReason, xmlText } from "./xml.ts";

/** What signs requests to S3. */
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
/** Others are renewed this long before they expire, or after half their lifetime. */
const RENEW_BEFORE_MS = 300_000;
const RENEW_PAUSE_MS_MIN = 1000;

const text = v.pipe(v.string(), v.nonEmpty());
/** What STS, a container's endpoint and `credential_process` return. */
const IssuedSchema = v.object({
  AccessKeyId: text,
  SecretAccessKey: text,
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

  /** The server has refused these credentials. */
  refused(credentials: S3Credentials): void {
    if (this.#current === credentials) this.#current = undefined;
  }

  async #renew(): Promise<S3Credentials> {
    try {
      this.#current = await this.#load();
    } catch (error) {
      if ((this.#current?.expiresMs ?? 0) <= this.#clock.wallMs()) throw error;
    }
    const current = this.#current!;
    const nowMs = this.#clock.wallMs();
    const leftMs = (current.expiresMs ?? NaN) - nowMs;
    this.#renewMs = nowMs +
      (Number.isNaN(leftMs)
        ? REREAD_MS
        : Math.max(RENEW_PAUSE_MS_MIN, leftMs / 2, leftMs - RENEW_BEFORE_MS));
    return current;
  }
}

/**
 * Gets credentials from the first source that is configured, in the order of AWS's SDKs. It
 * contacts no address that the user has not configured: instance metadata are never queried.
 * Rejects with a message that holds no secret.
 */
export async function loadCredentials(
  environment: Environment,
  region: string,
): Promise<S3Credentials> {
  const { AWS_ACCESS_KEY_ID: id, AWS_SECRET_ACCESS_KEY: secret } = environment;
  if (id && secret) return fixed(id, secret, environment.AWS_SESSION_TOKEN);
  const { AWS_WEB_IDENTITY_TOKEN_FILE: tokenFile, AWS_ROLE_ARN: role } = environment;
  if (tokenFile && role) return await webIdentity(environment, region, tokenFile, role);

  const { name, path, settings } = awsProfile(environment);
  const [ownId, ownSecret, token, command, ownTokenFile, ownRole] = [
    "aws_access_key_id",
    "aws_secret_access_key",
    "aws_session_token",
    "credential_process",
    "web_identity_token_file",
    "role_arn",
  ].map((key) => settings.get(key));
  if (ownTokenFile && ownRole) return await webIdentity(environment, region, ownTokenFile, ownRole);
  if (ownId && ownSecret) return fixed(ownId, ownSecret, token);
  if (command) return await fromProcess(command);

  const { AWS_CONTAINER_CREDENTIALS_FULL_URI: url } = environment;
  if (url) return await fromContainer(environment, url);
  throw new Error(
    "no credentials for S3: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, " +
      "AWS_WEB_IDENTITY_TOKEN_FILE and AWS_ROLE_ARN, AWS_CONTAINER_CREDENTIALS_FULL_URI, or the " +
      `profile "${name}" in ${path}`,
  );
}

function fixed(accessKeyId: string, secretAccessKey: string, token?: string): S3Credentials {
  return { accessKeyId, secretAccessKey, sessionToken: token || undefined };
}

/** Exchanges a token for credentials: AssumeRoleWithWebIdentity of STS. */
async function webIdentity(
  environment: Environment,
  region: string,
  tokenFile: string,
  role: string,
): Promise<S3Credentials> {
  const source = "web identity";
  const url = environment.AWS_ENDPOINT_URL_STS || environment.AWS_ENDPOINT_URL ||
    `https://sts.${region}.amazonaws.com/`;
  const body = new URLSearchParams({
    Action: "AssumeRoleWithWebIdentity",
    Version: "2011-06-15",
    RoleArn: role,
    RoleSessionName: environment.AWS_ROLE_SESSION_NAME || "balsa",
    WebIdentityToken: readToken(source, tokenFile),
  });
  const xml = await request(source, url, { method: "POST", body });
  const names = ["AccessKeyId", "SecretAccessKey", "SessionToken", "Expiration"];
  return issued(source, () => Object.fromEntries(names.map((name) => [name, xmlText(xml, name)])));
}

async function fromContainer(environment: Environment, url: string): Promise<S3Credentials> {
  const source = "AWS_CONTAINER_CREDENTIALS_FULL_URI";
  const { AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE: file } = environment;
  const token = file ? readToken(source, file) : environment.AWS_CONTAINER_AUTHORIZATION_TOKEN;
  if (token !== undefined && !/^[ -~]*$/.test(token)) {
    throw failure(source, "the authorization token must be one line of ASCII");
  }
  const json = await request(source, url, { headers: token ? { authorization: token } : {} });
  return issued(source, () => JSON.parse(json));
}

async function fromProcess(command: string): Promise<S3Credentials> {
  const source = "credential_process";
  const output = await new Promise<Uint8Array>((resolve, reject) => {
    const options = { timeout: TIMEOUT_MS, encoding: "buffer", windowsHide: true } as const;
    exec(command, options, (error, stdout) => {
      if (error === null) return resolve(stdout);
      // Its command line and its output may hold secrets.
      reject(failure(source, error.killed ? "timeout" : `it ended with exit code ${error.code}`));
    }).stdin?.end();
  });
  return issued(source, () => JSON.parse(decodeText(output)));
}

function readToken(source: string, path: string): string {
  try {
    return readTextFile(path).trim();
  } catch (error) {
    throw failure(source, `cannot read ${path}: ${(error as Error).message}`);
  }
}

async function request(source: string, url: string, init: RequestInit): Promise<string> {
  let response: Response;
  let answer: string;
  try {
    const signal = AbortSignal.timeout(TIMEOUT_MS);
    response = await fetch(url, { ...init, redirect: "manual", signal });
    answer = await response.text();
  } catch (error) {
    throw failure(source, (error as Error).message);
  }
  if (!response.ok) throw failure(source, errorReason(response.status, answer));
  return answer;
}

function issued(source: string, parse: () => unknown): S3Credentials {
  let answer: v.InferOutput<typeof IssuedSchema>;
  try {
    answer = v.parse(IssuedSchema, parse());
  } catch {
    throw failure(source, "the answer has no AccessKeyId and SecretAccessKey");
  }
  const { AccessKeyId, SecretAccessKey, SessionToken, Token, Expiration } = answer;
  const expiresMs = Date.parse(Expiration ?? "") || undefined;
  return { ...fixed(AccessKeyId, SecretAccessKey, SessionToken ?? Token ?? undefined), expiresMs };
}

function failure(source: string, reason: string): Error {
  return new Error(`no credentials for S3 from ${source}: ${reason}`);
}
