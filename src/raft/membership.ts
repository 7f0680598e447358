// Computes, encodes and decodes cluster configurations. A change of the voters takes two log
// entries: a joint configuration (`applyChange`), then the final one (`leaveJoint`). Other changes
// take one.

import type { ByteWriter } from "../base/byte_writer.ts";
import { isVoter } from "./quorum.ts";
import type { Configuration, MembershipChange, NodeId } from "./types.ts";
import { ByteReader, DecodeError, Encoder, writeText, writeUints } from "./wire.ts";

const FORMAT_VERSION = 1;
/**
 * The format of a configuration with replicas. A configuration without replicas keeps the first
 * format, because all nodes must encode a configuration alike.
 */
const FORMAT_VERSION_REPLICAS = 2;

/** Whether `configuration` is a joint one (C_old,new; section 6). */
export function isJoint(configuration: Configuration): boolean {
  return configuration.votersOutgoing.length > 0;
}

/** The ids of all members, each once, in ascending order. */
export function memberIds(configuration: Configuration): NodeId[] {
  const ids = new Set<NodeId>();
  for (const id of configuration.voters) ids.add(id);
  for (const id of configuration.votersOutgoing) ids.add(id);
  for (const id of configuration.learners) ids.add(id);
  for (const id of configuration.learnersNext) ids.add(id);
  return [...ids].sort((a, b) => a - b);
}

/** Whether `id` is a learner that never becomes a voter. */
export function isReplica({ replicas }: Configuration, id: NodeId): boolean {
  return replicas?.includes(id) ?? false;
}

function isMember(configuration: Configuration, id: NodeId): boolean {
  return isVoter(configuration, id) || configuration.learners.includes(id) ||
    configuration.learnersNext.includes(id);
}

function added(ids: readonly NodeId[], id: NodeId): NodeId[] {
  return [...ids, id].sort((a, b) => a - b);
}

function without(ids: readonly NodeId[], id: NodeId): NodeId[] {
  return ids.filter((other) => other !== id);
}

function withAddress(configuration: Configuration, id: NodeId, address: string): Configuration {
  return { ...configuration, addresses: { ...configuration.addresses, [id]: address } };
}

/**
 * Sets a member's new address. A machine that lost its data has two node ids (old and new) with one
 * address, and both ids get the new address. Any other member that had the new address must have
 * moved or be about to move, so its address becomes unknown.
 */
function moved(configuration: Configuration, id: NodeId, address: string): Configuration {
  const { addresses } = configuration;
  const from = addresses[id];
  if (from === address) return configuration;
  const next: Record<NodeId, string> = { ...addresses };
  for (const other of memberIds(configuration)) {
    if (addresses[other] === address) next[other] = "";
    if (other === id || (from !== "" && addresses[other] === from)) next[other] = address;
  }
  return { ...configuration, addresses: next };
}

/**
 * The configuration to append for `change`: a joint one when the voters change, otherwise the final
 * one. Undefined when the change is impossible (unknown node, last voter, already a member).
 */
export function applyChange(
  configuration: Configuration,
  change: MembershipChange,
): Configuration | undefined {
  const { id } = change;
  if (!Number.isSafeInteger(id) || id <= 0 || isJoint(configuration)) return undefined;
  switch (change.kind) {
    case "add_learner":
    case "add_replica": {
      if (isMember(configuration, id)) return undefined;
      const grown = { ...configuration, learners: added(configuration.learners, id) };
      const { replicas = [] } = configuration;
      const isToVote = change.kind === "add_learner";
      return withAddress(
        isToVote ? grown : { ...grown, replicas: added(replicas, id) },
        id,
        change.address,
      );
    }
    case "promote":
      if (!configuration.learners.includes(id) || isReplica(configuration, id)) return undefined;
      return {
        ...configuration,
        voters: added(configuration.voters, id),
        votersOutgoing: configuration.voters,
        learners: without(configuration.learners, id),
      };
    case "remove": {
      if (configuration.learners.includes(id)) {
        // Nothing is joint here. `leaveJoint` only drops the learner's address and replica role.
        return leaveJoint({ ...configuration, learners: without(configuration.learners, id) });
      }
      const voters = without(configuration.voters, id);
      if (voters.length === configuration.voters.length || voters.length === 0) return undefined;
      return { ...configuration, voters, votersOutgoing: configuration.voters };
    }
    case "set_address":
      if (!isMember(configuration, id)) return undefined;
      return moved(configuration, id, change.address);
  }
}

/**
 * The configuration after joint consensus has been left (C_new). The addresses of nodes that are no
 * longer members are removed.
 */
export function leaveJoint(configuration: Configuration): Configuration {
  const learners = [...new Set([...configuration.learners, ...configuration.learnersNext])];
  const replicas = configuration.replicas?.filter((id) => learners.includes(id)) ?? [];
  const plain: Configuration = {
    voters: configuration.voters,
    votersOutgoing: [],
    learners: learners.sort((a, b) => a - b),
    learnersNext: [],
    ...(replicas.length === 0 ? {} : { replicas }),
    addresses: {},
  };
  const addresses: Record<number, string> = {};
  for (const id of memberIds(plain)) {
    const address = configuration.addresses[id];
    if (address !== undefined) addresses[id] = address;
  }
  return { ...plain, addresses };
}

function ascending(ids: readonly NodeId[]): NodeId[] {
  return [...ids].sort((a, b) => a - b);
}

/** Encodes a configuration. Equal configurations give equal bytes. */
export function encodeConfiguration(configuration: Configuration): Uint8Array {
  return ENCODER.encode(configuration);
}

const ENCODER = new Encoder(writeConfiguration);

function writeConfiguration(writer: ByteWriter, configuration: Configuration): void {
  const { replicas = [] } = configuration;
  writer.uint8(replicas.length === 0 ? FORMAT_VERSION : FORMAT_VERSION_REPLICAS);
  writeUints(writer, ascending(configuration.voters));
  writeUints(writer, ascending(configuration.votersOutgoing));
  writeUints(writer, ascending(configuration.learners));
  writeUints(writer, ascending(configuration.learnersNext));
  if (replicas.length > 0) writeUints(writer, ascending(replicas));
  const ids = ascending(Object.keys(configuration.addresses).map(Number));
  writer.varint(ids.length);
  for (const id of ids) {
    writer.varint(id);
    writeText(writer, configuration.addresses[id]);
  }
}

function decodeIds(reader: ByteReader): NodeId[] {
  const ids = reader.uints();
  let previous = 0;
  for (const id of ids) {
    if (id <= previous) throw new DecodeError("Cannot decode members: not ascending");
    previous = id;
  }
  return ids;
}

/** Decodes a configuration. Throws DecodeError when `bytes` are not a valid one. */
export function decodeConfiguration(bytes: Uint8Array): Configuration {
  const reader = new ByteReader(bytes);
  const version = reader.byte();
  if (version !== FORMAT_VERSION && version !== FORMAT_VERSION_REPLICAS) {
    throw new DecodeError(`Cannot decode a configuration: version ${version} is unknown`);
  }
  const voters = decodeIds(reader);
  const votersOutgoing = decodeIds(reader);
  const learners = decodeIds(reader);
  const learnersNext = decodeIds(reader);
  const replicas = version === FORMAT_VERSION ? [] : decodeIds(reader);
  const count = reader.count(/* bytesEachMin: an id and a length */ 2);
  const addresses: Record<number, string> = {};
  let previous = 0;
  for (let at = 0; at < count; at++) {
    const id = reader.uint();
    if (id <= previous) throw new DecodeError("Cannot decode addresses: not ascending");
    previous = id;
    addresses[id] = reader.text();
  }
  reader.finish();
  for (const id of learners) {
    if (voters.includes(id) || votersOutgoing.includes(id)) {
      throw new DecodeError(`Cannot decode a configuration: ${id} is both voter and learner`);
    }
  }
  const plain = { voters, votersOutgoing, learners, learnersNext, addresses };
  if (version === FORMAT_VERSION) return plain;
  if (replicas.length === 0 || replicas.some((id) => !learners.includes(id))) {
    throw new DecodeError("Cannot decode a configuration: a replica is not a learner");
  }
  return { ...plain, replicas };
}
