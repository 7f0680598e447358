/** A mistake on the command line or in the settings: one line on stderr, exit code 2. */
export class UsageError extends Error {
  override name = "UsageError";
}

/** Ends a command that was called with --help. The message is printed, and the exit code is 0. */
export class HelpRequest extends Error {}
