import { type Bytes, utf8Decode, utf8Encode } from "../../../base/bytes.ts";
import type { DataCommand } from "../../../commands/command.ts";
import { since } from "../../../commands/since.ts";
import type { Reply } from "../../../resp/reply.ts";
import { SINCE } from "../../../state_versions.ts";
import { reviewStays } from "../../../storage/metadata/stays.ts";
import { CLAIM_STEPS } from "./claim_steps.ts";
import { COPY_STEPS } from "./copy_steps.ts";
import { PLACEMENT_STEPS } from "./placement_steps.ts";
import { ROSTER_STEPS } from "./roster_steps.ts";
import { SOURCE_STEPS } from "./source_steps.ts";
import { TARGET_STEPS } from "./target_steps.ts";

/** `SHARD_NAME, step, argument as JSON, further argument …`. No client can send it. */
export const SHARD_NAME = "\0shard";

const STEPS = {
  ...ROSTER_STEPS,
  ...SOURCE_STEPS,
  ...TARGET_STEPS,
  ...COPY_STEPS,
  ...CLAIM_STEPS,
  ...PLACEMENT_STEPS,
};

export type StepName = keyof typeof STEPS;

/** Everything that shards put into a log. */
export const SHARD_STEP: DataCommand = since(SINCE.shards, {
  name: "raft.shard",
  arity: -3,
  path: "write",
  refusedOnReplica: false,
  isStep: true,
  run(context, [, name, json, ...args]) {
    const run = () => STEPS[name as StepName](context, fromJson<never>(json), args);
    const { state, isSharded } = context.ops.shards;
    // Skip the memory limit, because another shard has accepted this data under its own limit.
    const reply = context.ops.work.memory.withoutLimit(run);
    if (isSharded) reviewStays(context, state);
    return reply;
  },
});

/** Encodes a step as a command, for this shard's log or as a request to another shard. */
export function step<Name extends StepName>(
  name: Name,
  argument: Parameters<typeof STEPS[Name]>[1],
  args: readonly Bytes[] = [],
): readonly Bytes[] {
  return [SHARD_NAME, name, toJson(argument)].concat(args);
}

export function isStepName(name: Bytes): name is StepName {
  return Object.hasOwn(STEPS, name);
}

export function toJson(value: unknown): Bytes {
  return utf8Encode(JSON.stringify(value));
}

/** Parses the output of `toJson` without validation, because the sender has the cluster secret. */
export function fromJson<Value>(json: Reply): Value {
  return JSON.parse(utf8Decode(json as Bytes));
}
