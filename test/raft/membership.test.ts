import { describe, expect, test } from "bun:test";
import { Prng } from "../../src/base/prng.ts";
import {
  applyChange,
  decodeConfiguration,
  encodeConfiguration,
  isJoint,
  leaveJoint,
  memberIds,
} from "../../src/raft/membership.ts";
import { type Configuration, EMPTY_CONFIGURATION } from "../../src/raft/types.ts";
import { DecodeError } from "../../src/raft/wire.ts";

const THREE: Configuration = {
  voters: [1, 2, 3],
  votersOutgoing: [],
  learners: [4],
  learnersNext: [],
  addresses: { 1: "a", 2: "b", 3: "c", 4: "d" },
};

describe("changed", () => {
  test("a learner is added in one step, with its address", () => {
    const next = applyChange(THREE, { kind: "add_learner", id: 9, address: "e" })!;
    expect(next.learners).toEqual([4, 9]);
    expect(next.addresses[9]).toBe("e");
    expect(isJoint(next)).toBe(false);
  });

  test("a replica stays a learner permanently, also after encoding", () => {
    const next = applyChange(THREE, { kind: "add_replica", id: 9, address: "e" })!;
    expect(next).toMatchObject({ learners: [4, 9], replicas: [9] });
    expect(decodeConfiguration(encodeConfiguration(next))).toEqual(next);
    expect(applyChange(next, { kind: "promote", id: 9 })).toBeUndefined();
    const joint = applyChange(next, { kind: "promote", id: 4 })!;
    expect(leaveJoint(joint)).toMatchObject({ voters: [1, 2, 3, 4], learners: [9], replicas: [9] });
    expect(applyChange(next, { kind: "remove", id: 9 })).toEqual(THREE);
  });

  test("bytes in which a voter is a replica are refused", () => {
    const wrong = { ...THREE, replicas: [1] };
    expect(() => decodeConfiguration(encodeConfiguration(wrong))).toThrow(DecodeError);
  });

  test("a promotion goes through a joint configuration", () => {
    const joint = applyChange(THREE, { kind: "promote", id: 4 })!;
    expect(joint).toMatchObject({ voters: [1, 2, 3, 4], votersOutgoing: [1, 2, 3], learners: [] });
    expect(leaveJoint(joint)).toEqual({ ...THREE, voters: [1, 2, 3, 4], learners: [] });
  });

  test("a removed voter keeps its address until the joint configuration is left", () => {
    const joint = applyChange(THREE, { kind: "remove", id: 2 })!;
    expect(joint).toMatchObject({ voters: [1, 3], votersOutgoing: [1, 2, 3] });
    expect(joint.addresses[2]).toBe("b");
    expect(leaveJoint(joint)).toEqual({
      ...THREE,
      voters: [1, 3],
      addresses: { 1: "a", 3: "c", 4: "d" },
    });
  });

  test("a learner is removed in one step", () => {
    const next = applyChange(THREE, { kind: "remove", id: 4 });
    expect(next).toEqual({ ...THREE, learners: [], addresses: { 1: "a", 2: "b", 3: "c" } });
  });

  test("outgoing voters named in learnersNext become learners", () => {
    const joint = { ...THREE, voters: [1, 2], votersOutgoing: [1, 2, 3], learnersNext: [3] };
    expect(leaveJoint(joint)).toEqual({ ...THREE, voters: [1, 2], learners: [3, 4] });
  });

  test("a member that moves to another's address becomes its only owner", () => {
    const next = applyChange(THREE, { kind: "set_address", id: 2, address: "c" })!;
    expect(next).toEqual({ ...THREE, addresses: { 1: "a", 2: "c", 3: "", 4: "d" } });
    expect(applyChange(next, { kind: "set_address", id: 3, address: "b" })!.addresses)
      .toEqual({ 1: "a", 2: "c", 3: "b", 4: "d" });
    expect(decodeConfiguration(encodeConfiguration(next))).toEqual(next);
    // An older member at the same address moves with it.
    const twice = { ...THREE, addresses: { ...THREE.addresses, 4: "b" } };
    expect(applyChange(twice, { kind: "set_address", id: 4, address: "e" })!.addresses)
      .toEqual({ 1: "a", 2: "e", 3: "c", 4: "e" });
  });

  test("invalid changes are refused", () => {
    const one: Configuration = { ...THREE, voters: [1], learners: [] };
    expect(applyChange(one, { kind: "remove", id: 1 })).toBeUndefined();
    expect(applyChange(THREE, { kind: "remove", id: 8 })).toBeUndefined();
    expect(applyChange(THREE, { kind: "promote", id: 1 })).toBeUndefined();
    expect(applyChange(THREE, { kind: "promote", id: 8 })).toBeUndefined();
    expect(applyChange(THREE, { kind: "add_learner", id: 1, address: "x" })).toBeUndefined();
    expect(applyChange(THREE, { kind: "add_learner", id: 4, address: "x" })).toBeUndefined();
    expect(applyChange(THREE, { kind: "add_learner", id: 0, address: "x" })).toBeUndefined();
    expect(applyChange(THREE, { kind: "add_learner", id: 1.5, address: "x" })).toBeUndefined();
    expect(applyChange(THREE, { kind: "set_address", id: 8, address: "x" })).toBeUndefined();
    const joint = applyChange(THREE, { kind: "promote", id: 4 })!;
    expect(applyChange(joint, { kind: "remove", id: 1 })).toBeUndefined();
  });
});

test("memberIds names each once, ascending", () => {
  const joint = { ...THREE, voters: [5, 1], votersOutgoing: [1, 2], learnersNext: [2] };
  expect(memberIds(joint)).toEqual([1, 2, 4, 5]);
});

describe("encodeConfiguration, decodeConfiguration", () => {
  test("equal configurations give equal bytes, whatever the order", () => {
    const shuffled: Configuration = {
      ...THREE,
      voters: [3, 1, 2],
      addresses: { 4: "d", 2: "b", 3: "c", 1: "a" },
    };
    expect(encodeConfiguration(shuffled)).toEqual(encodeConfiguration(THREE));
    expect(decodeConfiguration(encodeConfiguration(shuffled))).toEqual(THREE);
    const empty = decodeConfiguration(encodeConfiguration(EMPTY_CONFIGURATION));
    expect(empty).toEqual(EMPTY_CONFIGURATION);
  });

  test("duplicates, disorder, other versions and a voting learner are refused", () => {
    const bytesOf = (voters: number[], learners: number[]) =>
      new Uint8Array([1, voters.length, ...voters, 0, learners.length, ...learners, 0, 0]);
    expect(decodeConfiguration(bytesOf([1, 2], [3])).voters).toEqual([1, 2]);
    expect(() => decodeConfiguration(bytesOf([2, 2], []))).toThrow(DecodeError);
    expect(() => decodeConfiguration(bytesOf([0], []))).toThrow(DecodeError);
    expect(() => decodeConfiguration(bytesOf([1], [1]))).toThrow(DecodeError);
    expect(() => decodeConfiguration(new Uint8Array([3, 0, 0, 0, 0, 0]))).toThrow("version 3");
  });

  test("random bytes give a DecodeError or a configuration that encodes to the same bytes", () => {
    const random = new Prng(2);
    for (let round = 0; round < 20_000; round++) {
      const bytes = new Uint8Array(random.below(24));
      for (let at = 0; at < bytes.length; at++) bytes[at] = random.below(at === 0 ? 2 : 6);
      try {
        expect(encodeConfiguration(decodeConfiguration(bytes))).toEqual(bytes);
      } catch (error) {
        if (!(error instanceof DecodeError)) throw error;
      }
    }
  });
});
