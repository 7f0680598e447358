import type { BackupLocation } from "../../server/config.ts";
import {
  type AwsProfile,
  awsProfile,
  configuredEndpoint,
  type Environment,
  isOn,
} from "./aws_profile.ts";

/** The address of a bucket. */
export interface S3Location {
  /** The URL of the bucket, with its "/". */
  readonly bucketUrl: string;
  /** What the names of all objects begin with: "" or a path with its "/". */
  readonly prefix: string;
  readonly region: string;
}

const REGION_DEFAULT = "us-east-1";
/** The domains of AWS's partitions, by the start of a region's name. */
const DOMAINS: Readonly<Record<string, string>> = {
  "cn-": "amazonaws.com.cn",
  "eusc-": "amazonaws.eu",
  "us-iso-": "c2s.ic.gov",
  "us-isob-": "sc2s.sgov.gov",
  "us-isof-": "csp.hci.ic.gov",
  "eu-isoe-": "cloud.adc-e.uk",
};

/**
 * Locates a bucket from flags, AWS's environment variables and its configuration file. An empty
 * value counts as unset.
 */
export async function s3Location(
  location: BackupLocation,
  environment: Environment,
): Promise<S3Location> {
  const [, bucket, path] = /^s3:\/\/([^/]+)\/*(.*)$/.exec(location.url)!;
  const profile = await awsProfile(environment);
  const region = location.region || environment.AWS_REGION || environment.AWS_DEFAULT_REGION ||
    profile.settings.get("region") || REGION_DEFAULT;
  const endpoint = location.endpoint ?? configuredEndpoint("s3", environment, profile);
  if (endpoint !== undefined && !(/^https?:\/\//i.test(endpoint) && URL.canParse(endpoint))) {
    throw new Error(`the S3 endpoint "${endpoint}" is not a URL: write it as https://HOST[:PORT]`);
  }
  const { protocol, host, pathname } = new URL(endpoint ?? amazonUrl(region, environment, profile));
  const base = pathname.replace(/\/*$/, "/");
  const setting = profile.settings.get("s3.addressing_style");
  const profileStyle = setting === "virtual" ? "host" : setting === "path" ? setting : undefined;
  // A certificate for *.HOST does not cover a bucket with a dot.
  const defaultStyle = endpoint === undefined && !bucket.includes(".") ? "host" : "path";
  const style = location.urlStyle ?? profileStyle ?? defaultStyle;
  const bucketUrl = style === "host"
    ? `${protocol}//${bucket}.${host}${base}`
    : `${protocol}//${host}${base}${bucket}/`;
  const prefix = path.replace(/\/*$/, "");
  return { bucketUrl, prefix: prefix === "" ? "" : `${prefix}/`, region };
}

function amazonUrl(region: string, environment: Environment, profile: AwsProfile): string {
  const domain = Object.entries(DOMAINS).find(([start]) => region.startsWith(start))?.[1] ??
    "amazonaws.com";
  const service = isOn("use_fips_endpoint", environment, profile) ? "s3-fips" : "s3";
  const isDualStack = isOn("use_dualstack_endpoint", environment, profile) ||
    isOn("s3.use_dualstack_endpoint", {}, profile);
  return `https://${service}${isDualStack ? ".dualstack" : ""}.${region}.${domain}`;
}
