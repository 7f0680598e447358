import * as v from "valibot";
import type { Clock } from "../../base/clock.ts";
import { readTextFile } from "../../runtime/text_file.ts";
import { assertMetadataAllowed, instanceRole, needsMetadata } from "./aws_instance.ts";
import { awsProfile, type Environment } from "./aws_profile.ts";
import { errorReason } from "./xml.ts";
import { messageOf } from "../../base/errors.ts";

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

/** Where Amazon ECS serves the credentials of a task's role. */
const ECS_ORIGIN = "http://169.254.170.2";
/** The settings by which a profile has credentials. */
const PROFILE_SOURCE =
  /^(aws_access_key_id|role_arn|credential_process|sso_(session|start_url)|login_session)$/;

const text = v.pipe(v.string(), v.nonEmpty());
/** What the endpoint of a container or an instance returns. */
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
 * Gets credentials from the first source that is configured, in the order of AWS's SDKs. The last
 * is the role of an EC2 instance.
 * Rejects with a message that holds no secret.
 */
export async function loadCredentials(
  environment: Environment,
  region: string,
): Promise<S3Credentials> {
  const { AWS_ACCESS_KEY_ID: id, AWS_SECRET_ACCESS_KEY: secret } = environment;
  if (id && secret) return fixed(id, secret, environment.AWS_SESSION_TOKEN);
  const profile = awsProfile(environment);
  const options = { environment, profile, region, timeoutMs: TIMEOUT_MS };
  const { name, credentials: { path }, settings } = profile;
  if ([...settings.keys()].some((key) => PROFILE_SOURCE.test(key))) {
    return await fromProvider(`the profile "${name}"`, (aws) => {
      if (needsMetadata(environment, profile)) assertMetadataAllowed(environment);
      return aws.ofProfile(options);
    });
  }
  const { AWS_WEB_IDENTITY_TOKEN_FILE: tokenFile, AWS_ROLE_ARN: role } = environment;
  if (tokenFile && role) {
    const token = readToken("web identity", tokenFile);
    return await fromProvider("web identity", (aws) => aws.ofWebIdentity(options, token));
  }
  const relative = "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI";
  const full = "AWS_CONTAINER_CREDENTIALS_FULL_URI";
  if (environment[relative]) {
    return await fromContainer(environment, relative, ECS_ORIGIN + environment[relative]);
  }
  if (environment[full]) return await fromContainer(environment, full, environment[full]);
  const json = await instanceRole(environment, profile).catch((error: Error) => {
    throw new Error(
      "no credentials for S3: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, " +
        "AWS_WEB_IDENTITY_TOKEN_FILE and AWS_ROLE_ARN, AWS_CONTAINER_CREDENTIALS_FULL_URI, or the " +
        `profile "${name}" in ${path}, or give the EC2 instance a role ` +
        `(instance metadata: ${error.message})`,
    );
  });
  return issued("instance metadata", () => JSON.parse(json));
}

function fixed(accessKeyId: string, secretAccessKey: string, token?: string): S3Credentials {
  return { accessKeyId, secretAccessKey, sessionToken: token || undefined };
}

type Providers = typeof import("./aws_providers.ts");

/** Asks one of AWS's providers, which have no timeout for a process. */
async function fromProvider(
  source: string,
  ask: (providers: Providers) => ReturnType<Providers["ofProfile"]>,
): Promise<S3Credentials> {
  const providers = await import("./aws_providers.ts");
  let timer: ReturnType<typeof setTimeout> | undefined;
  const late = new Promise<never>((_, reject) => {
    timer = setTimeout(() => reject(new Error("timeout")), TIMEOUT_MS);
  });
  try {
    const identity = await Promise.race([ask(providers), late]);
    const { accessKeyId, secretAccessKey, sessionToken, expiration } = identity;
    const expiry = expiration && { expiresMs: expiration.getTime() };
    return { ...fixed(accessKeyId, secretAccessKey, sessionToken), ...expiry };
  } catch (error) {
    const { name, message } = error as Error;
    // The command line of a process and its output may hold secrets.
    if (message.startsWith("Command failed")) throw failure(source, "credential_process failed");
    throw failure(source, /Error$/.test(name) ? message : `${name}: ${message}`);
  } finally {
    clearTimeout(timer);
  }
}

/** AWS's provider would refuse an endpoint without TLS on another container. */
async function fromContainer(
  environment: Environment,
  source: string,
  url: string,
): Promise<S3Credentials> {
  const { AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE: file } = environment;
  const token = file ? readToken(source, file) : environment.AWS_CONTAINER_AUTHORIZATION_TOKEN;
  if (token !== undefined && !/^[ -~]*$/.test(token)) {
    throw failure(source, "the authorization token must be one line of ASCII");
  }
  const json = await request(source, url, { headers: token ? { authorization: token } : {} });
  return issued(source, () => JSON.parse(json));
}

function readToken(source: string, path: string): string {
  try {
    return readTextFile(path).trim();
  } catch (error) {
    throw failure(source, `cannot read ${path}: ${messageOf(error)}`);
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
    throw failure(source, messageOf(error));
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
