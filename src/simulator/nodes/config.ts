import type { ServeConfig } from "../../server/config.ts";
import type { NodeRules } from "../invariants/node_rules.ts";
import { AMPLE_MEMORY } from "../../server/memory/plan.ts";

/** The settings that all simulated nodes have. */
export function simConfig(
  host: string,
  peerPort: number,
  rules: NodeRules,
): Omit<ServeConfig, "commandMemoryBytes"> {
  return {
    dataDirectory: "",
    host,
    port: 0,
    httpPort: "off",
    peerPort,
    password: "",
    token: "",
    readonlyToken: "",
    corsOrigin: "",
    httpHostNames: [],
    hasConsole: false,
    sentinelName: "",
    changesBytes: rules.changesBytes,
    cacheBytes: rules.cacheBytes,
    memory: AMPLE_MEMORY,
    clientsMax: 1000,
    clientIdleTimeoutMs: 0,
    logLevel: "info",
    logFormat: "text",
    sqliteDriver: "auto",
    logWriter: rules.logWriter,
    isPeerPortFixed: true,
    peerHost: host,
    advertise: `${host}:${peerPort}`,
    join: [],
    bootstrapExpect: 0,
    clusterSecrets: ["simulated"],
    requestTimeoutMs: rules.requestTimeoutMs,
  };
}
