/** The message of a thrown value. */
export function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}

/** The same with the stack, for errors that nobody expected. */
export function stackOf(error: unknown): string {
  return (error instanceof Error && error.stack) || messageOf(error);
}

/**
 * An expected error, which has no stack trace. V8 keeps the objects of a trace's frames as long as
 * the error, so the heap of a stopped script would stay in memory while that script is undone.
 */
export class ExpectedError extends Error {
  constructor(message?: string) {
    const { stackTraceLimit } = Error;
    Error.stackTraceLimit = 0;
    super(message);
    Error.stackTraceLimit = stackTraceLimit;
  }
}
