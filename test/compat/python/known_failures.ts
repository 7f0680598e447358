/** The causes of failures, each with a pattern for the names of its tests. */
export const KNOWN_FAILURES: readonly (readonly [cause: string, tests: RegExp])[] = [];
