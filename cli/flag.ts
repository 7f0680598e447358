import type { ValueKind } from "./value_kinds.ts";

/** A setting: `--NAME` on the command line, BALSA_NAME in the environment, "NAME" in a file. */
export interface Flag<T> {
  readonly kind: ValueKind<T>;
  readonly help: string;
  readonly default?: T;
  /** The help shows this text instead of `default`. */
  readonly defaultText?: string;
  /** Other accepted names, from Redis. */
  readonly aliases?: readonly string[];
  /** The short flag, one letter as in `-p`. */
  readonly short?: string;
  /** Given several times, the texts are joined with blanks; otherwise the last one counts. */
  readonly isRepeatable?: boolean;
  /** The texts of the file and of all flags count, each as a line. */
  readonly isCumulative?: boolean;
  /** Errors never show the value. */
  readonly secret?: boolean;
  /** It names a file, which may be beside the configuration file that has the setting. */
  readonly isFile?: boolean;
  /** The configuration file may not contain it. */
  readonly notInFile?: boolean;
  /** The environment may not contain it. */
  readonly notInEnvironment?: boolean;
}

export type FlagTable = Readonly<Record<string, Flag<unknown>>>;
