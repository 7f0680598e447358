import type {
  ClusterStatus as ClusterView,
  MemberView,
  Problem,
} from "../src/commands/server/cluster_view.ts";
import { useLayoutEffect, useRef } from "preact/hooks";
import { type Polled, usePolled } from "./hooks.ts";
import { askJson } from "./server.ts";
import { Shared, useShared } from "./shared.ts";

export type { BackupStatus, Problem } from "../src/commands/server/cluster_view.ts";
export type Member = MemberView;

/** The answer of GET /cluster. */
export type ClusterStatus = ClusterView & {
  /** Changes with the leader, the members, their connections and the health problems. */
  readonly state: string;
  readonly problems: readonly Problem[];
  readonly isSharded?: boolean;
};

/**
 * The pause between long polls. Behind a proxy, each poll may reach a different node, which then
 * answers immediately.
 */
const PAUSE_MS = 500;
/** The long poll's duration. The node answers earlier if the state changes. */
const WAIT_MS = 4000;
/** A node that has not answered after this long hangs, or is unreachable. */
const TIMEOUT_MS = WAIT_MS + 3000;

const cluster = new Shared<Polled<ClusterStatus>>({ value: undefined, error: "", again() {} });

/** Long-polls the cluster's state for all pages, which also detects a node that stops answering. */
export function useClusterWatch(): void {
  const state = useRef("");
  const { value, error, again } = usePolled(async (signal) => {
    const path = `/cluster?state=${state.current}&wait=${WAIT_MS}`;
    state.current = "";
    const limited = AbortSignal.any([signal, AbortSignal.timeout(TIMEOUT_MS)]);
    const status = await askJson<ClusterStatus>(path, limited);
    state.current = status.state;
    return status;
  }, PAUSE_MS);
  useLayoutEffect(() => {
    const atOnce = () => {
      state.current = "";
      again();
    };
    cluster.set({ value, error, again: atOnce });
  }, [value, error]);
}

/** The last known state of the cluster. With an error, it is stale. */
export function useCluster(): Polled<ClusterStatus> {
  return useShared(cluster);
}

/** The URL of the current page in a member's console; undefined if the member has no console. */
export function consoleOf({ address, consolePorts }: Member): string | undefined {
  const { httpPort, httpsPort } = consolePorts ?? {};
  const isSecure = httpsPort !== undefined &&
    (httpPort === undefined || location.protocol === "https:");
  const port = isSecure ? httpsPort : httpPort;
  if (port === undefined) return undefined;
  const host = address.replace(/:\d+$/, "");
  return `${isSecure ? "https" : "http"}://${host}:${port}/console${location.hash}`;
}
