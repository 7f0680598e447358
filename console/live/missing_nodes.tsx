import { ReplyError } from "../reply.ts";
import type { NodeReplies } from "../server.ts";

/** Names the nodes whose metrics are not included. */
export function MissingNodes({ replies }: { readonly replies: NodeReplies }) {
  const missing = [...replies].filter(([, reply]) =>
    reply === undefined || reply instanceof ReplyError
  );
  if (missing.length === 0) return null;
  const names = missing.map(([id, reply]) =>
    `node ${id} (${reply instanceof ReplyError ? reply.message : "no answer"})`
  );
  return <p class="banner warn" role="status">Not included: {names.join(", ")}.</p>;
}
