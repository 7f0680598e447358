// EC2's instance metadata service. AWS's own provider takes its settings only from the process's
// variables and from files in UTF-8, and does not know AWS_EC2_METADATA_DISABLED.
import { Agent, request } from "node:http";
import { text } from "node:stream/consumers";
import { type AwsProfile, awsProfile, type Environment, isOn, settingOf } from "./aws_profile.ts";

/** As in AWS's SDKs. Outside EC2, nothing answers. */
const TIMEOUT_MS = 1000;
const ROLES_PATH = "/latest/meta-data/iam/security-credentials/";

/** Throws if the user has forbidden requests to the service. */
export function assertMetadataAllowed({ AWS_EC2_METADATA_DISABLED: value }: Environment): void {
  if (value && value.toLowerCase() !== "false") throw new Error("AWS_EC2_METADATA_DISABLED is set");
}

/** Whether a profile's role is assumed with that of the instance, also through other profiles. */
export function needsMetadata(environment: Environment, first: AwsProfile): boolean {
  const seen = new Set<string>();
  for (let profile = first; !seen.has(profile.name);) {
    seen.add(profile.name);
    const source = profile.settings.get("source_profile");
    if (source === undefined) {
      return profile.settings.get("credential_source") === "Ec2InstanceMetadata";
    }
    profile = awsProfile({ ...environment, AWS_PROFILE: source });
  }
  return false;
}

/** Returns the credentials of the instance's role as JSON, by IMDSv2 or else IMDSv1. */
export async function instanceRole(environment: Environment, profile: AwsProfile): Promise<string> {
  assertMetadataAllowed(environment);
  const mode = settingOf("ec2_metadata_service_endpoint_mode", environment, profile);
  const endpoint = settingOf("ec2_metadata_service_endpoint", environment, profile) ??
    (mode?.toLowerCase() === "ipv6" ? "http://[fd00:ec2::254]" : "http://169.254.169.254");
  const origin = endpoint.replace(/\/$/, "");
  const lifetime = { "x-aws-ec2-metadata-token-ttl-seconds": "60" };
  let headers = {};
  try {
    const token = await send("PUT", `${origin}/latest/api/token`, lifetime);
    headers = { "x-aws-ec2-metadata-token": token };
  } catch (error) {
    // The token does not reach a container if the instance limits it to one hop.
    if (isOn("ec2_metadata_v1_disabled", environment, profile)) throw error;
  }
  const role = await send("GET", origin + ROLES_PATH, headers);
  return await send("GET", origin + ROLES_PATH + role.trim(), headers);
}

/** Not with `fetch`, which would use a proxy of the environment. */
function send(method: string, url: string, headers: Record<string, string>): Promise<string> {
  return new Promise((resolve, reject) => {
    const signal = AbortSignal.timeout(TIMEOUT_MS);
    const fail = (error: unknown) => reject(signal.aborted ? new Error("no answer") : error);
    request(url, { method, headers, signal, agent: new Agent() }, (response) => {
      const { statusCode } = response;
      text(response).then(
        (body) => statusCode === 200 ? resolve(body) : reject(new Error(`status ${statusCode}`)),
        fail,
      );
    }).on("error", fail).end();
  });
}
