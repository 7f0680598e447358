import { utf8Encode } from "../../base/bytes.ts";
import { err, type ErrorReply, unknownOutcome } from "../../resp/reply.ts";
import { oneLine } from "../help.ts";
import type { ClusterFailure } from "./cluster_view.ts";

/** The reply to a request to the cluster that has failed. */
export function failureReply({ error, isUnknown }: ClusterFailure): ErrorReply {
  const text = oneLine(utf8Encode(error));
  return isUnknown ? unknownOutcome(text) : err(text);
}
