// Credentials from AWS's own packages. This module is loaded only when one of them is needed.
import { fromIni } from "@aws-sdk/credential-provider-ini";
import { fromWebToken } from "@aws-sdk/credential-provider-web-identity";
import {
  getDefaultRoleAssumer,
  getDefaultRoleAssumerWithWebIdentity,
} from "@aws-sdk/nested-clients/sts";
import { externalDataInterceptor } from "@smithy/core/config";
import { FetchHttpHandler } from "@smithy/fetch-http-handler";
import { type AwsProfile, configuredEndpoint, type Environment, isOn } from "./aws_profile.ts";

/** What a provider needs to reach STS. */
export interface ProviderOptions {
  readonly environment: Environment;
  readonly profile: AwsProfile;
  readonly region: string;
  readonly timeoutMs: number;
}

type Identity = Awaited<ReturnType<ReturnType<typeof fromIni>>>;

/** The credentials of a profile: keys, a role, a web identity, a process or a single sign-on. */
export function ofProfile(options: ProviderOptions): Promise<Identity> {
  const { name, config, credentials } = options.profile;
  // The packages get the decoded text, with the headers in the form that each file should have.
  const header = /^\s*\[ *(?:profile +)?([^\s\]]+) *\]/gm;
  externalDataInterceptor.interceptFile(config.path, config.text.replace(header, "[profile $1]"));
  externalDataInterceptor.interceptFile(credentials.path, credentials.text.replace(header, "[$1]"));
  return fromIni({
    profile: name,
    configFilepath: config.path,
    filepath: credentials.path,
    roleAssumer: getDefaultRoleAssumer(stsConfig(options)),
    roleAssumerWithWebIdentity: getDefaultRoleAssumerWithWebIdentity(stsConfig(options)),
  })();
}

/** Exchanges a token for the credentials of the role `AWS_ROLE_ARN`. */
export function ofWebIdentity(options: ProviderOptions, token: string): Promise<Identity> {
  return fromWebToken({
    roleArn: options.environment.AWS_ROLE_ARN!,
    roleSessionName: options.environment.AWS_ROLE_SESSION_NAME || "balsa",
    webIdentityToken: token,
    clientConfig: stsConfig(options),
  })();
}

function stsConfig({ environment, profile, region, timeoutMs }: ProviderOptions) {
  const endpoint = configuredEndpoint("sts", environment, profile);
  const isOfAmazon = endpoint === undefined;
  return {
    region,
    endpoint,
    ignoreConfiguredEndpointUrls: true,
    useFipsEndpoint: isOfAmazon && isOn("use_fips_endpoint", environment, profile),
    useDualstackEndpoint: isOfAmazon && isOn("use_dualstack_endpoint", environment, profile),
    // The mode "auto" would query instance metadata.
    defaultsMode: "standard",
    // As for S3, so that the same proxy and certificate authorities apply.
    requestHandler: new FetchHttpHandler({
      requestTimeout: timeoutMs,
      requestInit: () => ({ redirect: "manual" }),
    }),
  } as const;
}
