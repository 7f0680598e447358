import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import * as v from "valibot";
import { utf8Decode } from "../../src/base/bytes.ts";
import type { RunningServer, ServeConfig } from "../../src/server/config.ts";

const FILE_NAME = "listeners.json";

const SCHEMA = v.object({
  host: v.string(),
  port: v.optional(v.number()),
  socket: v.optional(v.string()),
  httpPort: v.optional(v.number()),
  tlsPort: v.optional(v.number()),
  httpsPort: v.optional(v.number()),
  /** The node's certificate, if its clients need one. */
  certFile: v.optional(v.string()),
  keyFile: v.optional(v.string()),
});

/** Where a node on this machine accepts clients. */
export type Listeners = v.InferOutput<typeof SCHEMA>;

/**
 * Records the listeners in the data directory for `balsa healthcheck`, which does not see the
 * node's command line. Returns a function that removes the record.
 */
export function recordListeners(config: ServeConfig, server: RunningServer): () => void {
  const { tls } = config;
  const listeners: Listeners = {
    host: config.host,
    port: config.port === "off" ? undefined : server.respAddress.port,
    socket: utf8Decode(config.parameters?.unixsocket ?? "") || undefined,
    httpPort: server.httpAddress?.port,
    tlsPort: server.tlsAddress?.port,
    httpsPort: server.httpsAddress?.port,
    ...(tls?.authClients === "yes" && { certFile: tls.certFile, keyFile: tls.keyFile }),
  };
  const path = join(config.dataDirectory, FILE_NAME);
  try {
    // An existing file would keep its mode.
    rmSync(path, { force: true });
    writeFileSync(path, JSON.stringify(listeners), { mode: 0o600 });
  } catch {
    // Ignore the error, because a node must start on a full disk. The health check then uses the
    // environment.
  }
  return () => rmSync(path, { force: true });
}

/** The record of the node that runs on this data directory; undefined without one. */
export function recordedListeners(dataDirectory: string): Listeners | undefined {
  try {
    return v.parse(SCHEMA, JSON.parse(readFileSync(join(dataDirectory, FILE_NAME), "utf8")));
  } catch {
    return undefined;
  }
}
