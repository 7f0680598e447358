import type { Bytes } from "../base/bytes.ts";
import type { ModuleTypeName, ModuleValues } from "../storage/types.ts";
import type { Command } from "./command.ts";
import type { Descriptions } from "./command_docs/describe.ts";
import type { DataContext } from "./data_context.ts";
import type { Reader } from "./rdb/reader.ts";
import type { RebuildStep } from "./rdb/runs.ts";

/**
 * Describes a data type that Redis implements in a module, or has added recently. `Contents` is a
 * value detached from its key, as DUMP writes it and RESTORE reads it.
 */
export interface ModuleType<Name extends ModuleTypeName = ModuleTypeName, Contents = unknown> {
  /** As TYPE reports it, and as RDB files name it. */
  readonly name: Name;
  /** The display name. */
  readonly label: string;
  /** The version of the state machine that introduced the type. */
  readonly since: number;
  /** The type's entry in MODULE LIST. Some clients offer a type only if its module is listed. */
  readonly module?: { readonly name: string; readonly version: number };
  readonly aclCategory: string;
  readonly commands: readonly Command[];
  readonly descriptions: Descriptions;
  /** The read that shows a value in the console. It takes the key, and returns a text or a map. */
  readonly summaryCommand: Bytes;
  /** Whether Redis's COPY supports the type. If not, Redis replicas receive the copy's content. */
  readonly isCopiedByRedis: boolean;
  /** Which other servers can load an RDB file with such values, and the note of `balsa export`. */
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
  /** The version of the module's format that `write` uses, or with `rdbType` the RDB version. */
  readonly rdbVersion: number;
  /** The contents of a stored value. They are valid until the value changes. */
  dump(value: ModuleValues[Name]): Contents;
  /** Stores the contents in a key that does not exist yet. */
  fill(value: ModuleValues[Name], contents: Contents): void;
  /** Reads the fields of a value in an RDB file (see rdb/module.ts). Throws BadDump. */
  read(reader: Reader, rdbVersion: number): Contents;
  /** Writes the fields that `read` reads, in chunks of any size. */
  write(contents: Contents): Iterable<Bytes>;
  /** Divides a value that is too large for RESTORE into steps of about `bytesMax` of memory. */
  rebuild(key: Bytes, contents: Contents, bytesMax: number): Iterable<RebuildStep<Contents>>;
  /** Adds a `part` of `rebuild`. Throws BadDump before it changes anything. */
  addPart?(value: ModuleValues[Name], reader: Reader): void;
  /** The value's share of MEMORY USAGE. */
  memoryBytes(value: ModuleValues[Name]): number;
  /** Called after RENAME, for values that refer to each other by key. */
  onRenamed?(context: DataContext, from: Bytes, to: Bytes): void;
  /** Called after COPY, with the copy. */
  onCopied?(context: DataContext, db: number, key: Bytes): void;
}
