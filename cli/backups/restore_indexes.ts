import { utf8Decode } from "../../src/base/bytes.ts";
import { commandsOf } from "../../src/commands/search/index/commands_of.ts";
import type { Definition } from "../../src/commands/search/index/schema.ts";
import { ErrorReply } from "../../src/resp/reply.ts";
import type { Pipeline } from "../client/resp_client.ts";
import { retryIfBusy } from "../client/retry.ts";

/** The outcome of restoring a backup's search indexes. */
export interface IndexReport {
  readonly lines: string[];
  isRefused: boolean;
}

/**
 * Checks which of a backup's indexes exist in the cluster. With `creates`, it creates the missing
 * ones; otherwise it only reports them. Existing indexes are not changed.
 */
export async function restoreIndexes(
  client: Pipeline,
  definitions: readonly Definition[],
  creates: boolean,
): Promise<IndexReport> {
  const report: IndexReport = { lines: [], isRefused: false };
  for (const definition of definitions) {
    const label = `search index ${utf8Decode(definition.name)} of database ${definition.db}`;
    const [selectReply] = await client.callAll([["SELECT", String(definition.db)]]);
    const infoReply = selectReply instanceof ErrorReply
      ? selectReply
      : await retryIfBusy(client, [["FT.INFO", definition.name]]);
    if (!(infoReply instanceof ErrorReply)) continue;
    const isMissing = infoReply.text.startsWith("Unknown index");
    if (!creates) {
      if (isMissing) report.lines.push(`${label} is missing: --key '*' restores it too`);
      continue;
    }
    const refusal = isMissing ? await createIndex(client, definition) : infoReply;
    report.isRefused ||= refusal !== undefined;
    report.lines.push(
      refusal ? `${label} not fully restored: ${refusal.text}` : `${label} restored`,
    );
  }
  return report;
}

/** Sends the commands that define an index. Stops at the first error, and returns it. */
async function createIndex(
  client: Pipeline,
  definition: Definition,
): Promise<ErrorReply | undefined> {
  for (const args of commandsOf(definition)) {
    const reply = await retryIfBusy(client, [args]);
    if (reply instanceof ErrorReply) return reply;
  }
  return undefined;
}
