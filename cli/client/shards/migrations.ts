import { utf8Decode } from "../../../src/base/bytes.ts";
import type { Move } from "../../../src/commands/shards_view.ts";
import type { Reply } from "../../../src/resp/reply.ts";
import { fieldsOf } from "../reply_fields.ts";

export const LIST_MIGRATIONS = ["CLUSTER", "GETSLOTMIGRATIONS"] as const;

/** A running or recent move from or to a shard. */
export interface Migration extends Pick<Move, "name" | "phase" | "message"> {
  /** As "0-99 200-200". */
  readonly ranges: string;
  readonly targetNode: string;
}

/** Parses the reply to LIST_MIGRATIONS. A user without that permission sees none. */
export function migrationsOf(reply: Reply): Migration[] {
  return (Array.isArray(reply) ? reply : []).map(fieldsOf).map((fields) => ({
    name: String(fields.get("name")),
    phase: fields.get("state") as Move["phase"],
    message: utf8Decode(String(fields.get("message"))),
    ranges: String(fields.get("slot_ranges")),
    targetNode: String(fields.get("target_node")),
  }));
}

export function hasFailed({ phase }: Migration): boolean {
  return phase === "failed" || phase === "cancelled";
}
