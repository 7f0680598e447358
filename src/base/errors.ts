/** The message of a thrown value. */
export function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}

/** The stack trace of a thrown value, or else its message. For unexpected errors. */
export function stackOf(error: unknown): string {
  return (error instanceof Error && error.stack) || messageOf(error);
}

/**
 * An expected error, which has no stack trace. V8 retains the objects in a trace's frames for as
 * long as the error lives. The heap of an aborted script would therefore stay in memory while the
 * script is rolled back.
 */
export class ExpectedError extends Error {
  constructor(message?: string) {
    const { stackTraceLimit } = Error;
    Error.stackTraceLimit = 0;
    super(message);
    Error.stackTraceLimit = stackTraceLimit;
  }
}

/** The numbers of EDQUOT on Linux and macOS. Node.js has no name for it. */
const QUOTA_ERRNOS: ReadonlySet<unknown> = new Set([-122, -69]);

/** The code of a failed system call, such as "ENOENT". Undefined for any other error. */
export function errnoOf(error: unknown): string | undefined {
  const { code, errno } = (error ?? {}) as { code?: unknown; errno?: unknown };
  if (code === "UNKNOWN" && QUOTA_ERRNOS.has(errno)) return "EDQUOT";
  if (typeof code === "string") return code;
  // Deno 2.9.6 gives this error no code.
  return error instanceof Error && /quota exceeded/i.test(error.message) ? "EDQUOT" : undefined;
}
