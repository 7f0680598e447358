import { randomBytes } from "node:crypto";
import {
  accessSync,
  constants,
  mkdirSync,
  readFileSync,
  renameSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { join, resolve } from "node:path";
import * as v from "valibot";
import { messageOf } from "../../src/base/errors.ts";
import { PEER_PORT_OFFSET, PORT_MAX } from "../peer_address.ts";
import type { DEV_FLAGS } from "./flags.ts";
import type { Settings } from "../flags.ts";
import { UsageError } from "../usage_error.ts";

export const HOST = "127.0.0.1";
const NODES_DEFAULT = 3;
const RECORD_FILE = "dev.json";

const port = v.pipe(v.number(), v.integer(), v.minValue(1), v.maxValue(PORT_MAX));
const RecordSchema = v.strictObject({
  /** The shared secret by which the nodes authenticate each other. */
  clusterSecret: v.pipe(v.string(), v.nonEmpty()),
  /** The number of nodes that bootstrapped each shard. They are the shard's first in the list. */
  founders: v.pipe(v.number(), v.integer(), v.minValue(1)),
  /** Stored because the nodes know each other by these ports. */
  peerPorts: v.pipe(v.array(port), v.minLength(1)),
  /** With several shards: each node's shard, counted from 0. */
  shardOf: v.optional(v.array(v.pipe(v.number(), v.integer(), v.minValue(0)))),
  joinedShards: v.optional(v.pipe(v.number(), v.integer(), v.minValue(1))),
});
type DevRecord = v.InferOutput<typeof RecordSchema>;

/** A node of `balsa dev`. */
export interface DevNodePlan {
  /** "a", "b" and so on; "a2" in the second shard. These are not the node IDs in the cluster. */
  readonly name: string;
  readonly respPort: number;
  /** 0: HTTP is off. */
  readonly httpPort: number;
  readonly peerPort: number;
  /** The arguments of `balsa` that run the node. */
  readonly args: readonly string[];
  /** A file for `balsa serve --config`, to start the node by hand. */
  readonly configPath: string;
}

export interface DevPlan {
  readonly clusterSecret: string;
  /** Whether the directory has a cluster from an earlier start, and no shard is to be added. */
  readonly isResumed: boolean;
  readonly nodes: readonly DevNodePlan[];
  /** The same nodes by shard. */
  readonly shards: readonly (readonly DevNodePlan[])[];
  /** The number of shards that earlier starts have added and given slots. */
  readonly joinedShards: number;
  /** Records that all shards have been added and given slots. */
  recordJoined(): void;
}

/**
 * Returns the nodes to start. Creates the directory and stores there what later starts need. Throws
 * UsageError if the settings conflict with an existing cluster.
 */
export function planDev(settings: Settings<typeof DEV_FLAGS>): DevPlan {
  const { data } = settings;
  makeDirectory(data);
  const storedRecord = readRecord(join(data, RECORD_FILE));
  const storedShards = storedRecord === undefined ? [] : shardsOf(storedRecord);
  const count = settings.nodes ?? storedShards[0]?.length ?? NODES_DEFAULT;
  const shardCount = settings.shards ?? Math.max(1, storedShards.length);
  if (count < (storedShards[0]?.length ?? 0)) {
    throw new UsageError(
      `--nodes ${count}: ${data} holds a cluster of ${storedShards[0].length} nodes`,
    );
  }
  if (shardCount < storedShards.length) {
    throw new UsageError(`--shards ${shardCount}: ${data} holds ${storedShards.length} shards`);
  }
  if (shardCount > 1 && (settings["proxy-port"] ?? settings["proxy-http-port"]) !== undefined) {
    throw new UsageError("a proxy cannot serve several shards: use a cluster client");
  }
  const record = extendRecord(storedRecord, { count, shardCount }, settings.port);
  refuseSharedPorts(settings, record.peerPorts);
  writePrivately(join(data, RECORD_FILE), record);
  const { joinedShards = 1 } = record;
  const nodes = record.peerPorts.map((_, i) => planNode(settings, record, i));
  for (const node of nodes) writePrivately(node.configPath, configOf(node, record.clusterSecret));
  return {
    clusterSecret: record.clusterSecret,
    isResumed: storedRecord !== undefined && shardCount === joinedShards,
    nodes,
    shards: shardsOf(record).map((positions) => positions.map((i) => nodes[i])),
    joinedShards,
    recordJoined: () =>
      writePrivately(join(data, RECORD_FILE), { ...record, joinedShards: shardCount }),
  };
}

/** The positions of the nodes of each shard. */
function shardsOf({ peerPorts, shardOf }: DevRecord): number[][] {
  return [...Map.groupBy(peerPorts.keys(), (i) => shardOf?.[i] ?? 0).values()];
}

function planNode(
  settings: Settings<typeof DEV_FLAGS>,
  record: DevRecord,
  i: number,
): DevNodePlan {
  const shard = record.shardOf?.[i] ?? 0;
  const members = shardsOf(record)[shard];
  const rank = members.indexOf(i);
  const name = String.fromCharCode("a".charCodeAt(0) + rank) + (shard === 0 ? "" : shard + 1);
  const respPort = settings.port + i;
  const httpPort = settings["http-port"] === 0 ? 0 : settings["http-port"] + i;
  const peerPort = record.peerPorts[i];
  const args = ["serve"];
  const addFlag = (flag: string, value: string | number) => args.push(`--${flag}`, `${value}`);
  addFlag("data", resolve(settings.data, name));
  addFlag("host", HOST);
  addFlag("port", respPort);
  addFlag("http-port", httpPort);
  addFlag("peer-port", peerPort);
  addFlag("log-level", settings["log-level"]);
  const founderPorts = members.slice(0, record.founders).map((at) => record.peerPorts[at]);
  const isFounder = rank < record.founders;
  const startsAlone = isFounder && record.founders === 1;
  if (!startsAlone) addFlag("join", founderPorts.map((each) => `${HOST}:${each}`).join(","));
  if (isFounder && !startsAlone) addFlag("bootstrap-expect", record.founders);
  const configPath = join(settings.data, `${name}.json`);
  return { name, respPort, httpPort, peerPort, args, configPath };
}

/** Converts the arguments of a node to a configuration file. */
function configOf({ args }: DevNodePlan, clusterSecret: string): Record<string, string | number> {
  const config: Record<string, string | number> = {};
  // The arguments are "serve", followed by pairs of --NAME and value.
  for (let i = 1; i < args.length; i += 2) {
    const value = args[i + 1];
    config[args[i].slice(2)] = /^\d+$/.test(value) ? Number(value) : value;
  }
  return { ...config, "cluster-secret": clusterSecret };
}

/** Adds nodes to the stored record, or to a new one, until each shard has `count` nodes. */
function extendRecord(
  storedRecord: DevRecord | undefined,
  { count, shardCount }: { readonly count: number; readonly shardCount: number },
  firstPort: number,
): DevRecord {
  const record: DevRecord = storedRecord ?? {
    clusterSecret: randomBytes(24).toString("base64url"),
    founders: count,
    peerPorts: [],
  };
  const existingShards = shardsOf(record);
  const shardOf = record.peerPorts.map((_, i) => record.shardOf?.[i] ?? 0);
  for (let shard = 0; shard < shardCount; shard++) {
    for (let rank = existingShards[shard]?.length ?? 0; rank < count; rank++) shardOf.push(shard);
  }
  const fitsAbove = firstPort + PEER_PORT_OFFSET + shardOf.length - 1 <= PORT_MAX;
  const firstPeerPort = firstPort + (fitsAbove ? PEER_PORT_OFFSET : -PEER_PORT_OFFSET);
  const peerPorts = [...record.peerPorts];
  for (let next = firstPeerPort + peerPorts.length; peerPorts.length < shardOf.length; next++) {
    if (!peerPorts.includes(next)) peerPorts.push(next);
  }
  return { ...record, peerPorts, ...(shardCount > 1 && { shardOf }) };
}

function refuseSharedPorts(
  settings: Settings<typeof DEV_FLAGS>,
  peerPorts: readonly number[],
): void {
  const useByPort = new Map<number, string>();
  const claim = (port: number, use: string) => {
    if (port > PORT_MAX) throw new UsageError(`${use} would be ${port}: choose lower ports`);
    const other = useByPort.get(port);
    if (other !== undefined) {
      throw new UsageError(`port ${port} would be ${other} and ${use}: choose other ports`);
    }
    useByPort.set(port, use);
  };
  for (const flag of ["proxy-port", "proxy-http-port"] as const) {
    if (settings[flag] !== undefined) claim(settings[flag], `--${flag}`);
  }
  peerPorts.forEach((peerPort, i) => {
    claim(settings.port + i, "a RESP port");
    if (settings["http-port"] !== 0) claim(settings["http-port"] + i, "an HTTP port");
    claim(peerPort, "a peer port");
  });
}

function makeDirectory(path: string): void {
  try {
    mkdirSync(path, { recursive: true });
    accessSync(path, constants.R_OK | constants.W_OK | constants.X_OK);
    if (!statSync(path).isDirectory()) throw new Error("it is a file");
  } catch (error) {
    throw new UsageError(
      `--data: cannot use ${path}: ${messageOf(error)}`,
    );
  }
}

function readRecord(path: string): DevRecord | undefined {
  try {
    return v.parse(RecordSchema, JSON.parse(readFileSync(path, "utf8")));
  } catch (error) {
    if (error instanceof Error && "code" in error && error.code === "ENOENT") return undefined;
    throw new UsageError(`cannot read ${path}: ${messageOf(error)}`);
  }
}

function writePrivately(path: string, content: unknown): void {
  const text = JSON.stringify(content, null, 2) + "\n";
  writeFileSync(path + ".new", text, { mode: 0o600 });
  renameSync(path + ".new", path);
}
