import type { BackupLocation } from "../../server/config.ts";
import { awsProfile, type Environment } from "./aws_profile.ts";

/** The address of a bucket. */
export interface S3Location {
  /** The URL of the bucket, with its "/". */
  readonly bucketUrl: string;
  /** What the names of all objects begin with: "" or a path with its "/". */
  readonly prefix: string;
  readonly region: string;
}

const REGION_DEFAULT = "us-east-1";

/** Finds a bucket by flags, AWS's environment names and its configuration file. */
export function s3Location(location: BackupLocation, environment: Environment): S3Location {
  const [, bucket, path] = /^s3:\/\/([^/]+)\/*(.*)$/.exec(location.url)!;
  const region = location.region ?? environment.AWS_REGION ?? environment.AWS_DEFAULT_REGION ??
    awsProfile(environment).settings.get("region") ?? REGION_DEFAULT;
  const endpoint = location.endpoint ?? environment.AWS_ENDPOINT_URL_S3 ??
    environment.AWS_ENDPOINT_URL;
  const { protocol, host, pathname } = new URL(endpoint ?? `https://s3.${region}.amazonaws.com`);
  const base = pathname.replace(/\/*$/, "/");
  // A certificate for *.HOST does not cover a bucket with a dot.
  const style = location.urlStyle ??
    (endpoint === undefined && !bucket.includes(".") ? "host" : "path");
  const bucketUrl = style === "host"
    ? `${protocol}//${bucket}.${host}${base}`
    : `${protocol}//${host}${base}${bucket}/`;
  const prefix = path.replace(/\/*$/, "");
  return { bucketUrl, prefix: prefix === "" ? "" : `${prefix}/`, region };
}
