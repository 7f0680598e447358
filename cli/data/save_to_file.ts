import { lowerPriority } from "../../src/runtime/priority.ts";
import type { FlagTable, Settings } from "../flags.ts";
import { CopyError } from "./read_copy.ts";
import { ConnectionError, type RespClient } from "../client/resp_client.ts";
import { connectTo, serverAddress } from "../client/server_address.ts";
import { UsageError } from "../usage_error.ts";
import { RefusedError } from "./dumper.ts";
import type { SAVE_FLAGS } from "./flags.ts";
import { Progress } from "./progress.ts";
import { type GrowingFile, writeAtomically } from "./write_whole.ts";
import { parseClientCommandLine } from "../client_command_line.ts";

export type SaveSettings = Settings<typeof SAVE_FLAGS>;

type SaveFlags = typeof SAVE_FLAGS & FlagTable;

/** A command that saves the data of a running server to one file. */
export interface SaveCommand<Flags extends SaveFlags, Summary> {
  readonly name: string;
  /** The file in the usage line. */
  readonly operand: string;
  readonly helpText: string;
  readonly flags: Flags;
  /** Why an address may not name a database. */
  readonly noDatabaseReason: string;
  readonly write: (
    client: RespClient,
    file: GrowingFile,
    progress: Progress,
    settings: Settings<Flags>,
  ) => Promise<Summary>;
  /** Reports what was saved. */
  readonly report: (summary: Summary, path: string, seconds: string) => void;
}

/** Runs such a command. Returns the exit code. The file is created atomically. */
export async function saveToFile<Flags extends SaveFlags, Summary>(
  command: SaveCommand<Flags, Summary>,
  args: readonly string[],
): Promise<number> {
  const { name, operand, helpText, flags, noDatabaseReason, write, report } = command;
  const { settings, positionals } = await parseClientCommandLine(flags, {
    args,
    mixed: true,
    helpText,
  });
  const [path] = positionals;
  if (positionals.length !== 1 || path === "-") {
    throw new UsageError(`${name} takes the name of one file: balsa ${name} ${operand}`);
  }
  const address = serverAddress(settings as SaveSettings);
  if (address.db !== undefined) throw new UsageError(`--uri: ${noDatabaseReason}`);
  lowerPriority();
  const progress = new Progress({ isLogged: true });
  let client: RespClient | undefined;
  try {
    client = await connectTo(address);
    const summary = await writeAtomically(path, (file) => write(client!, file, progress, settings));
    progress.clear();
    report(summary, path, progress.seconds);
    return 0;
  } catch (error) {
    progress.clear();
    const isKnown = error instanceof ConnectionError || error instanceof RefusedError ||
      error instanceof CopyError || (error instanceof Error && "code" in error);
    if (!isKnown) throw error;
    console.error(`balsa: ${error.message}; ${path} was not written`);
    return 1;
  } finally {
    client?.close();
  }
}
