import type { Bytes } from "../../base/bytes.ts";
import { floatsOf, normOf } from "../../storage/vectors/encoding.ts";
import { DIMENSIONS_MAX } from "../../storage/vectors/kernels.ts";
import type { SetVector, VectorSetHeader } from "../../storage/vectors/vector_set.ts";
import {
  readStringField,
  readUnsignedField,
  readWideField,
  stringField,
  unsignedField,
  unsignedFields,
} from "../rdb/module.ts";
import { BadDump, type Reader } from "../rdb/reader.ts";
import { PROJECTION_SIZE_MAX } from "./parse.ts";
import { fromRaw, projectionEntry, QUANTIZATION_NAMES, rawBytes, toRaw } from "./quantize.ts";

export type SetElement = readonly [name: Bytes, vector: SetVector, attribute: Bytes];

/** A vector set's contents, detached from its key. */
export interface VectorSetContents {
  readonly header: VectorSetHeader;
  readonly size: number;
  elements(): Iterable<SetElement>;
}

/**
 * Redis's format is version 0, and includes the links of its HNSW graph. Balsa has no graph. Redis
 * would load a set without links and then find nothing in it, so Balsa writes the format under a
 * version that Redis rejects. It also omits the matrix of a projection.
 */
export const RDB_VERSION = 1000;
const REDIS_RDB_VERSION = 0;

const HAS_PROJECTION = 1;
const HAS_ATTRIBUTES = 2;

/**
 * An element ends with a count and that many numbers. The last packs the norm and the range as two
 * floats. The others describe Redis's graph, and are skipped.
 */
const NORM_AND_RANGE = new Float32Array(2);
const NORM_AND_RANGE_BITS = new BigUint64Array(NORM_AND_RANGE.buffer);

export function* writeRdb({ header, size, elements }: VectorSetContents): Iterable<Bytes> {
  const { dimensions, quantization, links, inputDimensions } = header;
  const flags = HAS_ATTRIBUTES | (inputDimensions > 0 ? HAS_PROJECTION : 0);
  yield unsignedFields([dimensions, size, quantization | links << 8, flags]);
  if (inputDimensions > 0) yield unsignedField(inputDimensions);
  for (const [name, vector, attribute] of elements()) {
    NORM_AND_RANGE.set([vector.norm, vector.range]);
    yield [name, attribute, toRaw(vector, header)].map(stringField).join("") +
      unsignedField(1) + unsignedField(NORM_AND_RANGE_BITS[0]);
  }
}

export function readRdb(reader: Reader, version: number): VectorSetContents {
  const dimensions = readUnsignedField(reader);
  const size = readUnsignedField(reader);
  const settings = readUnsignedField(reader);
  const flags = readUnsignedField(reader);
  const inputDimensions = flags & HAS_PROJECTION ? readUnsignedField(reader) : 0;
  const header = {
    dimensions,
    quantization: settings & 0xff,
    links: settings >> 8 & 0xffff,
    inputDimensions,
  };
  const isValid = (version === REDIS_RDB_VERSION || version === RDB_VERSION) && size > 0 &&
    dimensions > 0 &&
    Math.max(dimensions, inputDimensions) <= DIMENSIONS_MAX &&
    dimensions * inputDimensions <= PROJECTION_SIZE_MAX &&
    header.quantization < QUANTIZATION_NAMES.length;
  if (!isValid) throw new BadDump();
  if (flags & HAS_PROJECTION && version === REDIS_RDB_VERSION) {
    checkProjection(readStringField(reader), header);
  }
  const stored = new Map<Bytes, { raw: Bytes; norm: number; range: number; attribute: Bytes }>();
  while (stored.size < size) {
    const name = readStringField(reader);
    const attribute = flags & HAS_ATTRIBUTES ? readStringField(reader) : "";
    const raw = readStringField(reader);
    let numbersLeft = readUnsignedField(reader);
    const isValidElement = numbersLeft > 0 && raw.length === rawBytes(header) && !stored.has(name);
    if (!isValidElement) throw new BadDump();
    for (; numbersLeft > 0; numbersLeft--) NORM_AND_RANGE_BITS[0] = BigInt(readWideField(reader));
    const [norm, range] = NORM_AND_RANGE;
    if (!Number.isFinite(norm + range + normOf(fromRaw(raw, range, header)))) throw new BadDump();
    stored.set(name, { raw, norm, range, attribute });
  }
  return {
    header,
    size,
    *elements() {
      for (const [name, { raw, norm, range, attribute }] of stored) {
        yield [name, { direction: fromRaw(raw, range, header), norm, range }, attribute];
      }
    },
  };
}

/** Balsa computes its projection and stores no matrix, so a dump must have that same matrix. */
function checkProjection(
  matrix: Bytes,
  { dimensions, inputDimensions: columns }: VectorSetHeader,
): void {
  const isHadamard = matrix.length === 4 * dimensions * columns &&
    floatsOf(matrix).every((each, at) =>
      each === projectionEntry(Math.floor(at / columns), at % columns, columns)
    );
  if (!isHadamard) throw new BadDump("a vector set has the random projection of an earlier Redis");
}
