// Finds the settings of a profile in AWS's shared configuration and credentials files.
import { homedir } from "node:os";
import { join } from "node:path";
import { readTextFile } from "../../runtime/text_file.ts";

export type Environment = Readonly<Record<string, string | undefined>>;

/** A profile in AWS's shared files. */
export interface AwsProfile {
  readonly name: string;
  readonly configPath: string;
  /** The settings in this file override those at `configPath`. */
  readonly credentialsPath: string;
  /** A nested setting has a name such as "s3.addressing_style". */
  readonly settings: ReadonlyMap<string, string>;
  /** The section that the setting `services` names. */
  readonly services: ReadonlyMap<string, string>;
}

/** The header of a profile's section. Both files may have it with or without the word "profile". */
const PROFILE_HEADER = /^\s*\[ *(?:profile +)?([^\s\]]+) *\]/gm;

/** Reads the profile `AWS_PROFILE`. Rejects if a file is there, but cannot be read. */
export async function awsProfile(environment: Environment): Promise<AwsProfile> {
  const { externalDataInterceptor, loadSharedConfigFiles } = await import("@smithy/core/config");
  const name = environment.AWS_PROFILE || environment.AWS_DEFAULT_PROFILE || "default";
  const configPath = expandHome(environment.AWS_CONFIG_FILE || "~/.aws/config");
  const credentialsPath = expandHome(
    environment.AWS_SHARED_CREDENTIALS_FILE || "~/.aws/credentials",
  );
  // Give the texts to the SDK, also for its credential chain. By itself, it would ignore all errors,
  // a byte order mark, and later changes of the files.
  const { interceptFile } = externalDataInterceptor;
  interceptFile(configPath, readIfPresent(configPath).replace(PROFILE_HEADER, "[profile $1]"));
  interceptFile(credentialsPath, readIfPresent(credentialsPath).replace(PROFILE_HEADER, "[$1]"));
  const { configFile, credentialsFile } = await loadSharedConfigFiles({
    configFilepath: configPath,
    filepath: credentialsPath,
  });
  const settings = settingsOf({ ...configFile[name], ...credentialsFile[name] });
  const services = settingsOf(configFile[`services.${settings.get("services")}`]);
  return { name, configPath, credentialsPath, settings, services };
}

function expandHome(path: string): string {
  return path.startsWith("~/") ? join(homedir(), path.slice(2)) : path;
}

function readIfPresent(path: string): string {
  try {
    return readTextFile(path);
  } catch (error) {
    // A service often runs without access to a home directory.
    const { code = "", message } = error as NodeJS.ErrnoException;
    if (["ENOENT", "ENOTDIR", "EACCES"].includes(code)) return "";
    throw new Error(`cannot read ${path}: ${message}`);
  }
}

/** The settings of a section by their names in lower case, as AWS's command line reads them. */
function settingsOf(section: Environment = {}): ReadonlyMap<string, string> {
  return new Map(Object.entries(section).map(([name, value = ""]) => [name.toLowerCase(), value]));
}

/** The endpoint that the variables or the profile give a service, in AWS's order of precedence. */
export function configuredEndpoint(
  service: "s3" | "sts",
  environment: Environment,
  profile: AwsProfile,
): string | undefined {
  if (isOn("ignore_configured_endpoint_urls", environment, profile)) return undefined;
  const { services, settings } = profile;
  return environment[`AWS_ENDPOINT_URL_${service.toUpperCase()}`] || environment.AWS_ENDPOINT_URL ||
    services.get(`${service}.endpoint_url`) ||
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
 * Rejects if a profile's role needs the EC2 instance's credentials, directly or through source
 * profiles, although the user has disabled instance metadata. The SDK would send the requests
 * anyway.
 */
export async function assertMetadataAllowed(
  environment: Environment,
  profile: AwsProfile,
): Promise<void> {
  if ((environment.AWS_EC2_METADATA_DISABLED || "false").toLowerCase() === "false") return;
  for (const visitedNames = new Set<string>(); !visitedNames.has(profile.name);) {
    visitedNames.add(profile.name);
    const { settings } = profile;
    if (settings.get("credential_source") === "Ec2InstanceMetadata") {
      throw new Error("no credentials for S3: AWS_EC2_METADATA_DISABLED is set");
    }
    const source = settings.get("source_profile") ?? profile.name;
    profile = await awsProfile({ ...environment, AWS_PROFILE: source });
  }
}

/**
 * Settings that are supported, or that concern neither S3 nor credentials, by their name in a
 * profile.
 */
const KNOWN_KEYS = new RegExp(`^(${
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
const MATCHING_VALUES = /^(sts_regional_endpoints=regional|(s3\.)?signature_version=s3v4)$/;

const REMEDIES: Readonly<Record<string, string>> = {
  ca_bundle: ": name the file in NODE_EXTRA_CA_CERTS, or on Deno in DENO_CERT",
  mfa_serial: ": use a role that needs no one-time code",
};

/** A warning for each of AWS's settings that is given, but does not have its documented effect. */
export async function unsupportedAwsSettings(environment: Environment): Promise<string[]> {
  const { name, configPath, credentialsPath, settings } = await awsProfile(environment);
  const given = [
    ...Object.entries(environment).filter(([key, value]) => key.startsWith("AWS_") && value)
      .map(([key, value]) => ({ key: key.slice(4).toLowerCase(), value, shown: key })),
    ...[...settings].map(([key, value]) => ({ key, value, shown: `${key} of profile ${name}` })),
  ];
  const warnings = given
    .filter(({ key, value }) => !KNOWN_KEYS.test(key) && !MATCHING_VALUES.test(`${key}=${value}`))
    .map(({ key, shown }) => `the AWS setting ${shown} is not supported${REMEDIES[key] ?? ""}`);
  if (settings.size === 0 && (name !== "default" || environment.AWS_CONFIG_FILE)) {
    warnings.push(
      `the AWS profile ${name} is not in ${configPath} or ${credentialsPath}, or this user may ` +
        "not read them: its endpoint and region are not used",
    );
  }
  return warnings;
}
