import type { Bytes } from "../base/bytes.ts";
import type { ModuleTypeName, ModuleValues } from "../storage/types.ts";
import type { Command } from "./command.ts";
import type { Descriptions } from "./command_docs/describe.ts";
import type { DataContext } from "./data_context.ts";
import type { Reader } from "./rdb/reader.ts";
import type { RebuildStep } from "./rdb/runs.ts";

/**
 * Describes a data type that Redis has in a module, or has added since. `Contents` is a value apart from its key, as
 * DUMP writes it and RESTORE reads it.
 */
export interface ModuleType<Name extends ModuleTypeName = ModuleTypeName, Contents = unknown> {
  /** As TYPE reports it, and as RDB files name it. */
  readonly name: Name;
  /** The display name. */
  readonly label: string;
  /** The version of the state machine that introduced the type. */
  readonly since: number;
  /** Its own entry in MODULE LIST. Some clients offer a type only if its module is there. */
  readonly module?: { readonly name: string; readonly version: number };
  readonly aclCategory: string;
  readonly commands: readonly Command[];
  readonly descriptions: Descriptions;
  /** The read that shows a value in the console. It takes the key, and returns a text or a map. */
  readonly summaryCommand: Bytes;
  /** Whether Redis's COPY takes the type. Otherwise Redis replicas receive the copy's content. */
  readonly isCopiedByRedis: boolean;
  /** Which other servers load an RDB file with such values, and how `balsa export` says so. */
  readonly exported: {
    readonly loadedBy: readonly ("Redis" | "Valkey")[];
    readonly plural: string;
    readonly note: string;
    /** The name of the module, if it is not `label`. */
    readonly moduleLabel?: string;
    /** The first version of Redis that loads the format, if that is later than 7.0. */
    readonly redisMin?: "8.6" | "8.8";
  };
  /** The number of the type in RDB files, if Redis has it without a module. */
  readonly rdbType?: number;
  /** The version of the module's format that `write` uses, or with `rdbType` that of RDB. */
  readonly rdbVersion: number;
  /** The contents of a stored value. They are valid until it changes. */
  dump(value: ModuleValues[Name]): Contents;
  /** Gives a missing key the contents. */
  fill(value: ModuleValues[Name], contents: Contents): void;
  /** Reads the fields of a value in an RDB file (see rdb/module.ts). Throws BadDump. */
  read(reader: Reader, rdbVersion: number): Contents;
  /** Writes those fields, in parts of any size. */
  write(contents: Contents): Iterable<Bytes>;
  /** Divides a value that is too large for RESTORE into steps of about `bytesMax` of memory. */
  rebuild(key: Bytes, contents: Contents, bytesMax: number): Iterable<RebuildStep<Contents>>;
  /** Adds a `part` of `rebuild`. Throws BadDump before it changes anything. */
  addPart?(value: ModuleValues[Name], reader: Reader): void;
  /** The value's share of MEMORY USAGE. */
  memoryBytes(value: ModuleValues[Name]): number;
  /** Called after RENAME, for values that name each other. */
  renamed?(context: DataContext, from: Bytes, to: Bytes): void;
  /** Called after COPY, with the copy. */
  copied?(context: DataContext, db: number, key: Bytes): void;
}
