import { utf8Encode } from "../../base/bytes.ts";
import { mapOf, type Reply } from "../../resp/reply.ts";

/** "failed": a member is damaged, or differs. "incomplete": a member could not be verified. */
export const VERIFICATION_RESULTS = ["running", "ok", "failed", "incomplete"] as const;
/**
 * "differs": from a majority of the voters. "undecided": members differ, and no majority agrees.
 */
export const MEMBER_RESULTS = [
  "running",
  "ok",
  "damaged",
  "differs",
  "undecided",
  "unverified",
] as const;

export interface VerifiedMember {
  readonly id: number;
  readonly result: typeof MEMBER_RESULTS[number];
  readonly percent: number;
  /** The damage, or why the member is not verified; otherwise "". */
  readonly detail: string;
}

/** A comparison of the data of all members at one log index. */
export interface Verification {
  readonly index: number;
  /** When it began, as Unix time. */
  readonly timeMs: number;
  readonly result: typeof VERIFICATION_RESULTS[number];
  readonly members: readonly VerifiedMember[];
}

/** A verification as RAFT.CLUSTER STATUS shows it. */
export function verificationReply({ index, timeMs, result, members }: Verification): Reply {
  const memberReply = ({ id, result, percent, detail }: VerifiedMember): Reply =>
    mapOf({ id, result, percent, detail: utf8Encode(detail) });
  return mapOf({ index, time_ms: timeMs, result, members: members.map(memberReply) });
}
