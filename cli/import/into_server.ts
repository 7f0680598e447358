import { ConnectionError, type Pipeline, type RespClient } from "../client/resp_client.ts";
import { connectTo, type ServerAddress } from "../client/server_address.ts";
import type { Progress } from "../data/progress.ts";
import { DryRunDestination, Restorer } from "../data/restorer.ts";
import type { Source } from "./source.ts";
import type { Tally } from "../data/tally.ts";
import { type Selection, transfer } from "./transfer.ts";
import { enterTenant } from "../client/tenant.ts";
import { routedPipeline } from "../shards/key_router.ts";

export interface ServerImport {
  readonly source: Source;
  readonly selection: Selection;
  readonly tally: Tally;
  readonly progress: Progress;
  /** Undefined for a dry run. */
  readonly address: ServerAddress | undefined;
  readonly tenant: string | undefined;
  /** Whether keys that exist are overwritten. */
  readonly replaces: boolean;
}

/**
 * Imports an RDB file into a running server. Returns any error that stopped it. Throws
 * ConnectionError if there is no server.
 */
export async function importIntoServer(task: ServerImport): Promise<string | undefined> {
  const { source, selection, tally, progress, address, replaces } = task;
  const client: RespClient | undefined = address && await connectTo(address);
  if (client !== undefined) await enterTenant(client, address!.password, task.tenant);
  let pipeline: Pipeline | undefined;
  try {
    pipeline = client && await routedPipeline(client, address!, task.tenant);
    const destination = pipeline === undefined
      ? new DryRunDestination(tally)
      : await Restorer.open(pipeline, tally, replaces);
    return await transfer(source, selection, destination, progress);
  } catch (error) {
    if (!(error instanceof ConnectionError)) throw error;
    return error.message;
  } finally {
    pipeline?.close();
    client?.close();
  }
}
