import { assert } from "../../base/assert.ts";
import type { Bytes } from "../../base/bytes.ts";
import { LIBRARIES_BYTES_MAX } from "../../constants.ts";
import { err, ErrorReply } from "../../resp/reply.ts";
import { splitInline } from "../../resp/inline.ts";
import type { LuaEngine, LuaSource, ScriptOutcome } from "../../scripting/lua_engine.ts";
import { sha1Hex } from "../../scripting/lua_module.ts";
import { STATE_VERSION_NEWEST } from "../../state_versions.ts";
import type { TenantId } from "../../storage/databases.ts";
import { traitsOf } from "../../storage/tenant_traits.ts";
import type { RowsTable } from "../../storage/metadata/rows_table.ts";
import type { WorkMeter } from "../../storage/meters/work_meter.ts";
import { errQuoting } from "../help.ts";
import { compile } from "./metering.ts";
import { decodeFromScript, decodeStrings, decodeTagged } from "./values.ts";
import { atVersion, hasLongHead, LONG_HEAD, SCRIPT_FLAGS } from "./source.ts";

/** A function that a library has registered. */
export interface LibraryFunction {
  readonly name: Bytes;
  readonly description: Bytes | null;
  readonly flags: readonly Bytes[];
}

/** A library of functions. */
export interface Library {
  readonly name: Bytes;
  /** The code as it was loaded, with its first line. */
  readonly code: Bytes;
  readonly source: LuaSource;
  readonly functions: readonly LibraryFunction[];
  /** The library's memory besides its code. A short loop can register any number of functions. */
  readonly registeredBytes: number;
}

/** The estimated memory of the objects for one library, in bytes. */
const LIBRARY_BYTES = 600;
/** The estimated memory of the objects for one function, in bytes. */
const FUNCTION_BYTES = 300;

const BAD_NAME = err(
  "Library names can only contain letters, numbers, or underscores(_) and must be at least one " +
    "character long",
);
const TOO_LARGE = new ErrorReply("OOM the libraries of functions take too much memory");

/** Parses the first line, `#!lua name=NAME`. Returns the name and the length of the line. */
function parseHead(code: Bytes): { name: Bytes; length: number } | ErrorReply {
  if (!code.startsWith("#!")) return err("Missing library metadata");
  const length = code.indexOf("\n");
  if (length < 0) return err("Invalid library metadata");
  const [engine, ...options] = splitInline(code.slice(0, length)) ?? [];
  if (engine === undefined) return err("Invalid library metadata");
  let name: Bytes | undefined;
  for (const option of options) {
    if (!/^name=/i.test(option)) return errQuoting(`Invalid metadata value given: ${option}`);
    if (name !== undefined) {
      return err("Invalid metadata value, name argument was given multiple times");
    }
    name = option.slice("name=".length);
  }
  if (name === undefined) return err("Library name was not given");
  if (!/^[A-Za-z0-9_]+$/.test(name)) return BAD_NAME;
  const engineName = engine.slice("#!".length);
  if (engineName.toLowerCase() !== "lua") return errQuoting(`Engine '${engineName}' not found`);
  return { name, length };
}

/** Returns the functions that the code registered, or the error of its run. */
function functionsOf(
  { kind, bytes }: ScriptOutcome,
  meter?: WorkMeter,
): LibraryFunction[] | ErrorReply {
  if (kind === "done") return decodeFunctions(bytes, meter);
  if (kind === "exhausted") return err("Error registering functions: ERR FUNCTION LOAD timeout");
  if (kind === "error") {
    return errQuoting(
      `Error registering functions: ${(decodeFromScript(bytes) as ErrorReply).text}`,
    );
  }
  const [, message, source] = decodeStrings(bytes);
  if (kind === "uncompiled") return errQuoting(`Error compiling function: ${message}`);
  // The message of an error table already has an error code.
  const text = source === undefined ? `ERR ${message}` : message;
  return errQuoting(`Error registering functions: ${text}`);
}

/**
 * Decodes the functions that a library has registered. For each function, `bytes` has its name (tag
 * "*"), then its description, then its flags.
 */
function decodeFunctions(bytes: Bytes, meter?: WorkMeter): LibraryFunction[] | ErrorReply {
  const functions: { name: Bytes; description: Bytes | null; flags: Bytes[] }[] = [];
  let expectsDescription = false;
  meter?.memory.hold(LIBRARY_BYTES + bytes.length);
  for (const [tag, text] of decodeTagged(bytes)) {
    if (tag === "*") {
      meter?.memory.hold(FUNCTION_BYTES);
      functions.push({ name: text, description: null, flags: [] });
      expectsDescription = true;
      continue;
    }
    const last = functions.at(-1);
    assert(last !== undefined, "a function's name comes first");
    const isString = tag === "$";
    if (expectsDescription) last.description = isString ? text : null;
    else if (isString && !last.flags.includes(text)) last.flags.push(text);
    expectsDescription = false;
  }
  if (functions.length === 0) return err("No functions registered");
  for (const each of functions) each.flags = SCRIPT_FLAGS.filter((f) => each.flags.includes(f));
  return functions;
}

/** Counts the memory and the work of a library that a client loads. */
export interface LoadCharges {
  readonly meter: WorkMeter | undefined;
  onCompiled(outcome: ScriptOutcome): void;
}

/** Runs the code and returns its library, or Redis's error if it is invalid. */
function compileLibrary(
  engine: LuaEngine,
  code: Bytes,
  isTaken: (name: Bytes) => boolean,
  version: number,
  charges?: LoadCharges,
): Library | ErrorReply {
  if (charges?.meter !== undefined && hasLongHead(code)) return LONG_HEAD;
  const head = parseHead(code);
  if (head instanceof ErrorReply) return head;
  const { name, length } = head;
  if (isTaken(name)) return err(`Library '${name}' already exists`);
  const id = `library ${sha1Hex(code)}`;
  const source: LuaSource = { id, kind: "library", text: code.slice(length) };
  const outcome = compile(engine, atVersion(source, version), version, charges?.meter);
  charges?.onCompiled(outcome);
  const functions = functionsOf(outcome, charges?.meter);
  if (functions instanceof ErrorReply) return functions;
  const registeredBytes = LIBRARY_BYTES + outcome.bytes.length + functions.length * FUNCTION_BYTES;
  return { name, code, source, functions, registeredBytes };
}

/** An in-memory set of libraries by name, with a case-insensitive lookup of their functions. */
class LibrarySet {
  registeredBytes = 0;
  readonly byName = new Map<Bytes, Library>();
  readonly #owners = new Map<Bytes, readonly [Library, LibraryFunction]>();

  findFunction(name: Bytes): readonly [Library, LibraryFunction] | undefined {
    return this.#owners.get(name.toLowerCase());
  }

  get functionCount(): number {
    return this.#owners.size;
  }

  add(library: Library): void {
    this.byName.set(library.name, library);
    this.registeredBytes += library.registeredBytes;
    for (const each of library.functions) {
      this.#owners.set(each.name.toLowerCase(), [library, each]);
    }
  }

  remove(library: Library): void {
    this.byName.delete(library.name);
    this.registeredBytes -= library.registeredBytes;
    for (const { name } of library.functions) this.#owners.delete(name.toLowerCase());
  }

  /**
   * Returns an error if a library outside `replaced` already has one of the new library's
   * functions.
   */
  collisionError(library: Library, replaced?: readonly Library[]): ErrorReply | undefined {
    for (const { name } of library.functions) {
      const owner = this.findFunction(name)?.[0];
      if (owner !== undefined && !replaced?.includes(owner)) {
        return err(`Function ${name} already exists`);
      }
    }
    return undefined;
  }
}

/**
 * The function libraries of a tenant, which are replicated state. Only their code is stored. After
 * another state.db is loaded, the code runs again to register the functions.
 */
export class Libraries {
  readonly #tenant: TenantId;
  readonly #table: RowsTable;
  readonly #engine: () => LuaEngine;
  /** The loaded libraries; undefined until first use. */
  #set: LibrarySet | undefined;
  /** The position of each library's row in `#table`. */
  readonly #positions = new Map<Library, number>();
  #bytes = 0;

  constructor(tenant: TenantId, table: RowsTable, engine: () => LuaEngine) {
    this.#tenant = tenant;
    this.#table = table;
    this.#engine = engine;
  }

  /** In loading order. */
  get all(): readonly Library[] {
    return [...this.#libraries.byName.values()];
  }

  /** The size of all code. */
  get bytes(): number {
    // `#libraries` is read first, because loading them sets `#bytes`.
    return this.#libraries.functionCount === 0 ? 0 : this.#bytes;
  }

  get functionCount(): number {
    return this.#libraries.functionCount;
  }

  /** The memory besides the code; 0 until the libraries are first used. */
  get registeredBytes(): number {
    return this.#set?.registeredBytes ?? 0;
  }

  /** Finds a function by its case-insensitive name, and returns it with its library. */
  find(name: Bytes): readonly [Library, LibraryFunction] | undefined {
    return this.#libraries.findFunction(name);
  }

  /** Adds the library in this code. Returns its name, or Redis's error. */
  load(
    code: Bytes,
    replaces: boolean,
    version: number,
    charges?: LoadCharges,
  ): Bytes | ErrorReply {
    const set = this.#libraries;
    const library = compileLibrary(
      this.#engine(),
      code,
      (name) => !replaces && set.byName.has(name),
      version,
      charges,
    );
    if (library instanceof ErrorReply) return library;
    const old = set.byName.get(library.name);
    const removed = old === undefined ? [] : [old];
    const error = set.collisionError(library, removed) ??
      this.#sizeLimitError([library], removed, charges);
    if (error !== undefined) return error;
    if (old !== undefined) this.#remove(old);
    this.#add(library);
    return library.name;
  }

  /** Adds the libraries in `codes` atomically. `policy` is the option of FUNCTION RESTORE. */
  restore(
    codes: readonly Bytes[],
    policy: "flush" | "append" | "replace",
    version: number,
    charges?: LoadCharges,
  ): ErrorReply | undefined {
    const added = new LibrarySet();
    for (const code of codes) {
      const isTaken = (name: Bytes) => added.byName.has(name);
      const library = compileLibrary(this.#engine(), code, isTaken, version, charges);
      if (library instanceof ErrorReply) return library;
      const error = added.collisionError(library);
      if (error !== undefined) return error;
      added.add(library);
    }
    const libraries = [...added.byName.values()];
    const set = this.#libraries;
    const old = libraries.flatMap(({ name }) => set.byName.get(name) ?? []);
    if (policy === "append" && old.length > 0) return err(`Library ${old[0].name} already exists`);
    const removed = policy === "flush" ? this.all : old;
    for (const library of libraries) {
      const error = set.collisionError(library, removed);
      if (error !== undefined) return error;
    }
    const error = this.#sizeLimitError(libraries, removed, charges);
    if (error !== undefined) return error;
    for (const library of removed) this.#remove(library);
    for (const library of libraries) this.#add(library);
    return undefined;
  }

  /** Removes a library; false when it does not exist. */
  delete(name: Bytes): boolean {
    const library = this.#libraries.byName.get(name);
    if (library === undefined) return false;
    this.#remove(library);
    return true;
  }

  clear(): void {
    for (const library of this.all) this.#remove(library);
  }

  /**
   * Returns an OOM error if replacing the libraries `removed` by `added` would exceed a size limit.
   */
  #sizeLimitError(
    added: readonly Library[],
    removed: readonly Library[],
    charges?: LoadCharges,
  ): ErrorReply | undefined {
    const growth = (sizeOf: (library: Library) => number) =>
      added.reduce((sum, each) => sum + sizeOf(each), 0) -
      removed.reduce((sum, each) => sum + sizeOf(each), 0);
    const codeGrowth = growth(({ code }) => code.length);
    const tenantBytesMax = LIBRARIES_BYTES_MAX * traitsOf(this.#tenant).spaceShare;
    if (this.#bytes + codeGrowth > tenantBytesMax) {
      return new ErrorReply(
        `OOM the function libraries of a tenant may have ${tenantBytesMax} bytes: delete one first`,
      );
    }
    // Earlier versions have no meter, and no limit on registered functions.
    const registered = charges?.meter === undefined ? 0 : growth((each) => each.registeredBytes);
    const registeredMax = Math.min(tenantBytesMax, LIBRARIES_BYTES_MAX);
    if (registered > 0 && this.registeredBytes + registered > registeredMax) {
      return new ErrorReply(
        `OOM registered functions may take ${registeredMax} bytes: delete a library first`,
      );
    }
    return this.#table.dataBytes + codeGrowth > LIBRARIES_BYTES_MAX ? TOO_LARGE : undefined;
  }

  get #libraries(): LibrarySet {
    this.#set ??= this.#loadFromTable();
    return this.#set;
  }

  #loadFromTable(): LibrarySet {
    const set = new LibrarySet();
    for (const [position, code, tenant] of this.#table.rows) {
      if (tenant !== this.#tenant) continue;
      const library = compileLibrary(this.#engine(), code, () => false, STATE_VERSION_NEWEST);
      assert(!(library instanceof ErrorReply), "a library that was loaded can be loaded again");
      set.add(library);
      this.#positions.set(library, position);
      this.#bytes += code.length;
    }
    return set;
  }

  #add(library: Library): void {
    this.#libraries.add(library);
    this.#positions.set(library, this.#table.append(library.code, this.#tenant));
    this.#bytes += library.code.length;
  }

  #remove(library: Library): void {
    this.#libraries.remove(library);
    this.#table.delete(this.#positions.get(library)!);
    this.#positions.delete(library);
    this.#bytes -= library.code.length;
  }
}
