import type { Bytes } from "../../base/bytes.ts";
import { Collection } from "../collections/collection.ts";
import type { CollectionChanges } from "../collections/unwritten_rows.ts";
import type { CollectionHost } from "../collections/collection_host.ts";
import { bytesOf, type ElementTables } from "../collections/element_tables.ts";
import { applyChange, type JsonChange, readChange, writeChange } from "./change.ts";
import { parseJson } from "./parse.ts";
import { copyValue, heldBytesOf, type JsonValue } from "./value.ts";
import { writeJson } from "./write.ts";

/** The operations on the document of a key. */
export interface JsonOperations {
  /** The document. Undefined while the key does not exist. Only `change` may change it. */
  readonly root: JsonValue | undefined;
  /** The approximate memory of the document in bytes. It is the same on all nodes. */
  readonly heldBytes: number;
  /** Replaces the whole document. `text` may be any text of the same value. */
  assign(root: JsonValue, text?: Bytes): void;
  /** Changes a part of the document, which must not be the root. */
  change(change: JsonChange): void;
}

/** A document that takes less memory is written as a whole when it changes. */
const WHOLE_BYTES_MAX = 16 * 1024;
/** The size of a row of text, so that a flush can pause between two rows. */
const PIECE_BYTES = 64 * 1024;
/** What a row with a change takes besides its text, about. */
const ROW_BYTES = 50;

/** The values of `is_change`. */
const TEXT = 0;
const CHANGE = 1;

/**
 * A JSON document. Its rows are its text, in pieces, and the changes made since. When the changes
 * have become as long as the text, the text is written anew and all rows before are deleted.
 *
 * Which rows there are, and their numbers, depends on the changes alone and not on when they are
 * flushed, so that state.db is the same on all nodes.
 */
export class CachedJson extends Collection implements JsonOperations {
  readonly type = "ReJSON-RL";
  protected readonly elementOverheadBytes = 0;
  root: JsonValue | undefined;
  heldBytes = 0;
  /** How many rows there are, those to be written included. */
  #rows = 0;
  /** The number of the next row. */
  #nextRow = 0;
  /** The size of the text in the rows, and of the changes after it. */
  #textBytes = 0;
  #changeBytes = 0;
  /** The number of the first row of a text that is due: it has no rows yet. */
  #dueRow: number | undefined;
  /** This text, if it is known. */
  #text: Bytes | undefined;

  constructor(host: CollectionHost) {
    super(host, "raw");
  }

  protected get loadedSize(): number {
    return this.root === undefined ? 0 : 1;
  }

  assign(root: JsonValue, text?: Bytes): void {
    const held = heldBytesOf(root);
    const added = held - this.heldBytes;
    this.root = root;
    this.heldBytes = held;
    this.count(added, held, 1);
    this.#renew(text);
    this.tell();
  }

  change(change: JsonChange): void {
    const root = this.root as JsonValue;
    const row = this.#rowOf(change, root);
    const added = applyChange(root, change);
    this.host.work.spend(CHANGE_UNITS);
    this.heldBytes += added;
    if (row === undefined) {
      const isCounted = this.#dueRow !== undefined;
      this.count(added, isCounted ? 0 : this.#textBytes, isCounted ? 0 : 1);
      this.#renew();
    } else {
      this.#changeBytes += row.length + ROW_BYTES;
      this.#rows++;
      const at = this.#nextRow++;
      this.note(0, at, [at, CHANGE, row], added);
    }
    this.tell();
  }

  /** The text of a change for a row of its own; undefined if the document is written anew. */
  #rowOf(change: JsonChange, root: JsonValue): Bytes | undefined {
    if (this.heldBytes <= WHOLE_BYTES_MAX) return undefined;
    this.#writeDue(root);
    const row = writeChange(change);
    return this.#changeBytes + row.length > this.#textBytes ? undefined : row;
  }

  /** Has the text written anew, as it is now: at the next flush, or before the next change. */
  #renew(text?: Bytes): void {
    this.#text = text !== undefined && text.length <= this.heldBytes ? text : undefined;
    this.#dueRow = this.#nextRow;
    this.#nextRow += numbersFor(this.heldBytes);
  }

  override takeChanges(): CollectionChanges {
    if (this.root !== undefined) this.#writeDue(this.root);
    return super.takeChanges();
  }

  #writeDue(root: JsonValue): void {
    const first = this.#dueRow;
    if (first === undefined) return;
    const text = this.#text ?? writeJson(root);
    this.#text = this.#dueRow = undefined;
    if (this.#rows > 0) {
      this.noteTrimmed(0, [first - 1], this.#rows, 0);
      this.noteCleared(0, [first - 1]);
    }
    this.#rows = Math.ceil(text.length / PIECE_BYTES);
    for (let piece = 0; piece < this.#rows; piece++) {
      const at = piece * PIECE_BYTES;
      this.putCounted(0, first + piece, [first + piece, TEXT, text.slice(at, at + PIECE_BYTES)]);
    }
    this.#textBytes = text.length;
    this.#changeBytes = 0;
  }

  override release(): void {
    super.release();
    this.#rows = this.#nextRow = 0;
    this.#textBytes = this.#changeBytes = 0;
    this.#text = this.#dueRow = undefined;
  }

  copyTo(other: this): void {
    this.host.work.copyBytes(this.heldBytes);
    if (this.root !== undefined) other.assign(copyValue(this.root));
  }

  protected fill(elements: ElementTables): void {
    const stored = readDocument(elements, this.owner);
    this.root = stored.root;
    this.heldBytes = stored.heldBytes;
    this.#textBytes = stored.textBytes;
    this.#changeBytes = stored.changeBytes;
    this.#rows = stored.rows;
    this.#nextRow = stored.nextRow;
    this.bytes += this.heldBytes;
  }
}

/** The units of work for a change. */
const CHANGE_UNITS = 32;

/** How many numbers are left for the rows of a text. It is less than twice as long as this. */
function numbersFor(heldBytes: number): number {
  return Math.ceil(2 * heldBytes / PIECE_BYTES);
}

interface StoredDocument {
  readonly root: JsonValue;
  readonly heldBytes: number;
  readonly textBytes: number;
  readonly changeBytes: number;
  readonly rows: number;
  readonly nextRow: number;
}

/** Reads a document from its rows: the text, and the changes made since. */
export function readDocument(elements: ElementTables, owner: number): StoredDocument {
  const rows = elements.read("json", owner).sort((a, b) => Number(a.n) - Number(b.n));
  const isText = (row: typeof rows[number]) => Number(row.is_change) === TEXT;
  const text = rows.filter(isText).map((row) => bytesOf(row.data)).join("");
  const root = parseJson(text);
  let heldBytes = heldBytesOf(root);
  const afterText = Number(rows[0].n) + numbersFor(heldBytes);
  let changeBytes = 0;
  for (const row of rows) {
    if (isText(row)) continue;
    const data = bytesOf(row.data);
    changeBytes += data.length + ROW_BYTES;
    heldBytes += applyChange(root, readChange(data));
  }
  const nextRow = Math.max(afterText, Number(rows[rows.length - 1].n) + 1);
  return { root, heldBytes, textBytes: text.length, changeBytes, rows: rows.length, nextRow };
}
