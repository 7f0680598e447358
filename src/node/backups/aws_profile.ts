// Reads AWS's shared configuration and credentials files. AWS's packages read these files too, but
// only asynchronously, in UTF-8, and for their own clients.
import { homedir } from "node:os";
import { join } from "node:path";
import { readTextFile } from "../../runtime/text_file.ts";

export type Environment = Readonly<Record<string, string | undefined>>;

/** One of AWS's shared files. A missing file has no text. */
export interface AwsFile {
  readonly path: string;
  readonly text: string;
}

/** A profile in AWS's shared files. */
export interface AwsProfile {
  readonly name: string;
  readonly config: AwsFile;
  /** The settings in this file override those of `config`. */
  readonly credentials: AwsFile;
  /** A nested setting has a name such as "s3.addressing_style". */
  readonly settings: ReadonlyMap<string, string>;
}

/** Reads the profile `AWS_PROFILE`. Throws if a file is there, but cannot be read. */
export function awsProfile(environment: Environment): AwsProfile {
  const name = environment.AWS_PROFILE || environment.AWS_DEFAULT_PROFILE || "default";
  const config = awsFile(environment.AWS_CONFIG_FILE || "~/.aws/config");
  const credentials = awsFile(environment.AWS_SHARED_CREDENTIALS_FILE || "~/.aws/credentials");
  const settings = new Map([...section(config, name), ...section(credentials, name)]);
  return { name, config, credentials, settings };
}

/** The endpoint that the variables or the profile give a service, in AWS's order of precedence. */
export function configuredEndpoint(
  service: "s3" | "sts",
  environment: Environment,
  profile: AwsProfile,
): string | undefined {
  if (isOn("ignore_configured_endpoint_urls", environment, profile)) return undefined;
  const { config, settings } = profile;
  return environment[`AWS_ENDPOINT_URL_${service.toUpperCase()}`] || environment.AWS_ENDPOINT_URL ||
    section(config, `services ${settings.get("services")}`).get(`${service}.endpoint_url`) ||
    settings.get(`${service}.endpoint_url`) || settings.get("endpoint_url");
}

/** Returns the value of a setting from its environment variable, or else from the profile. */
export function settingOf(
  name: string,
  environment: Environment,
  { settings }: AwsProfile,
): string | undefined {
  return environment[`AWS_${name.toUpperCase()}`] || settings.get(name);
}

/** Whether a switch is on. */
export function isOn(name: string, environment: Environment, profile: AwsProfile): boolean {
  return settingOf(name, environment, profile)?.toLowerCase() === "true";
}

/**
 * Throws if a profile's role needs the EC2 instance's credentials, directly or through source
 * profiles, although the user has disabled instance metadata. The SDK would send the requests
 * anyway.
 */
export function assertMetadataAllowed(environment: Environment, profile: AwsProfile): void {
  if ((environment.AWS_EC2_METADATA_DISABLED || "false").toLowerCase() === "false") return;
  for (const seen = new Set<string>(); !seen.has(profile.name);) {
    seen.add(profile.name);
    const { settings } = profile;
    if (settings.get("credential_source") === "Ec2InstanceMetadata") {
      throw new Error("no credentials for S3: AWS_EC2_METADATA_DISABLED is set");
    }
    const source = settings.get("source_profile") ?? profile.name;
    profile = awsProfile({ ...environment, AWS_PROFILE: source });
  }
}

function awsFile(given: string): AwsFile {
  const path = given.startsWith("~/") ? join(homedir(), given.slice(2)) : given;
  try {
    return { path, text: readTextFile(path) };
  } catch (error) {
    // A service often runs without access to a home directory.
    const { code = "", message } = error as NodeJS.ErrnoException;
    if (["ENOENT", "ENOTDIR", "EACCES"].includes(code)) return { path, text: "" };
    throw new Error(`cannot read ${path}: ${message}`);
  }
}

/** Parses one section of an INI file. A nested setting gets the name "parent.key". */
function section({ text }: AwsFile, name: string): ReadonlyMap<string, string> {
  const values = new Map<string, string>();
  let isOurs = false;
  let parent: { readonly key: string; readonly indent: number } | undefined;
  for (const line of text.split("\n").map((each) => each.replace(/(^|\s)[#;].*/, "").trimEnd())) {
    const header = /^\s*\[\s*(?:profile\s+)?(.*?)\s*\]/.exec(line);
    if (header !== null) {
      isOurs = header[1].replace(/["']/g, "").replace(/\s+/, " ") === name;
      parent = undefined;
    }
    const setting = /^(\s*)(\w+)\s*=\s*(.*)$/.exec(line);
    if (!isOurs || setting === null) continue;
    const [indent, key, value] = [setting[1].length, setting[2].toLowerCase(), setting[3]];
    if (parent !== undefined && indent <= parent.indent) parent = undefined;
    if (value === "") parent ??= { key, indent };
    else values.set(parent === undefined ? key : `${parent.key}.${key}`, value);
  }
  return values;
}

/**
 * Settings that are supported, or that concern neither S3 nor credentials, by their name in a
 * profile.
 */
const KNOWN = new RegExp(`^(${
  [
    "(aws_)?(access_key_id|secret_access_key|session_token|account_id)",
    "credential_(process|source|expiration)|source_profile|external_id|duration_seconds",
    "role_(arn|session_name)|web_identity_token_file|sso_\\w+|login_session",
    "container_(credentials_(full|relative)_uri|authorization_token(_file)?)",
    "(default_)?(region|profile|output)|config_file|shared_credentials_file",
    "(s3\\.|sts\\.)?endpoint_url(_\\w+)?|services|ignore_configured_endpoint_urls",
    "use_fips_endpoint|(s3\\.)?use_dualstack_endpoint|s3\\.addressing_style",
    "ec2_metadata_((v1_)?disabled|service_endpoint(_mode)?)",
    "cli_\\w+|pager|execution_env|sdk_load_config",
  ].join("|")
})$`);

/** Values that match Balsa's fixed behaviour. */
const AS_BUILT = /^(sts_regional_endpoints=regional|(s3\.)?signature_version=s3v4)$/;

const REMEDIES: Readonly<Record<string, string>> = {
  ca_bundle: ": name the file in NODE_EXTRA_CA_CERTS, or on Deno in DENO_CERT",
  mfa_serial: ": use a role that needs no one-time code",
};

/** A warning for each of AWS's settings that is given, but does not have its documented effect. */
export function unsupportedAwsSettings(environment: Environment): string[] {
  const { name, config, credentials, settings } = awsProfile(environment);
  const given = [
    ...Object.entries(environment).filter(([key, value]) => key.startsWith("AWS_") && value)
      .map(([key, value]) => ({ key: key.slice(4).toLowerCase(), value, shown: key })),
    ...[...settings].map(([key, value]) => ({ key, value, shown: `${key} of profile ${name}` })),
  ];
  const warnings = given
    .filter(({ key, value }) => !KNOWN.test(key) && !AS_BUILT.test(`${key}=${value}`))
    .map(({ key, shown }) => `the AWS setting ${shown} is not supported${REMEDIES[key] ?? ""}`);
  if (settings.size === 0 && (name !== "default" || environment.AWS_CONFIG_FILE)) {
    warnings.push(
      `the AWS profile ${name} is not in ${config.path} or ${credentials.path}, or this user may ` +
        "not read them: its endpoint and region are not used",
    );
  }
  return warnings;
}
