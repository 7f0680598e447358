// The credential chain of AWS's SDK. This module is loaded only for backups in S3.
import { defaultProvider } from "@aws-sdk/credential-provider-node";
import process from "node:process";
import { type AwsProfile, configuredEndpoint, isOn } from "./aws_profile.ts";

export interface ChainOptions {
  readonly profile: AwsProfile;
  readonly region: string;
  readonly timeoutMs: number;
  /** Receives the reason why the chain has skipped a source. */
  onSourceSkipped(reason: string): void;
}

type Identity = Awaited<ReturnType<ReturnType<typeof defaultProvider>>>;

/** How the SDK logs an error after which it tries the next source. */
const SKIPPED_SOURCE_PREFIX = "@smithy/property-provider -> ";

/** The credentials of the source that the SDK chooses by the variables of this process. */
export function identityFromChain(options: ChainOptions): Promise<Identity> {
  const { name, configPath, credentialsPath } = options.profile;
  const { AWS_DEFAULT_PROFILE, AWS_ACCESS_KEY_ID, AWS_ROLE_SESSION_NAME } = process.env;
  const sts = () => import("@aws-sdk/nested-clients/sts");
  const debug = (line: unknown) => {
    if (typeof line === "string" && line.startsWith(SKIPPED_SOURCE_PREFIX)) {
      options.onSourceSkipped(line.slice(SKIPPED_SOURCE_PREFIX.length));
    }
  };
  return defaultProvider({
    // The SDK does not know this variable of AWS's command line.
    profile: AWS_DEFAULT_PROFILE && !AWS_ACCESS_KEY_ID ? name : undefined,
    configFilepath: configPath,
    filepath: credentialsPath,
    roleSessionName: AWS_ROLE_SESSION_NAME || "balsa",
    roleAssumer: async (...request) =>
      (await sts()).getDefaultRoleAssumer(await stsConfig(options))(...request),
    roleAssumerWithWebIdentity: async (request) =>
      (await sts()).getDefaultRoleAssumerWithWebIdentity(await stsConfig(options))(request),
    maxRetries: 0,
    logger: { debug, info() {}, warn() {}, error() {} },
  })();
}

async function stsConfig({ profile, region, timeoutMs }: ChainOptions) {
  const { FetchHttpHandler } = await import("@smithy/fetch-http-handler");
  const environment = process.env;
  const endpoint = configuredEndpoint("sts", environment, profile);
  const isAmazonEndpoint = endpoint === undefined;
  return {
    region,
    endpoint,
    ignoreConfiguredEndpointUrls: true,
    useFipsEndpoint: isAmazonEndpoint && isOn("use_fips_endpoint", environment, profile),
    useDualstackEndpoint: isAmazonEndpoint && isOn("use_dualstack_endpoint", environment, profile),
    // The mode "auto" would query instance metadata.
    defaultsMode: "standard",
    // Use `fetch`, as the requests to S3 do, so that the same proxy and certificate authorities
    // apply.
    requestHandler: new FetchHttpHandler({
      requestTimeout: timeoutMs,
      requestInit: () => ({ redirect: "manual" }),
    }),
  } as const;
}
