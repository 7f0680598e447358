import { SINCE } from "../../state_versions.ts";
import type { ModuleValues } from "../../storage/types.ts";
import type { Description } from "../command_docs/describe.ts";
import type { ModuleType } from "../module_type.ts";
import { BadDump } from "../rdb/reader.ts";
import { runsOf } from "../rdb/runs.ts";
import { vectorElementCommands } from "./elements.ts";
import {
  RDB_VERSION,
  readRdb,
  type SetElement,
  type VectorSetContents,
  writeRdb,
} from "./formats.ts";
import { VECTOR_SET } from "./parse.ts";
import { vectorSearchCommands } from "./similar.ts";
import { since } from "../since.ts";

const SUMMARIES: Readonly<Record<string, string>> = {
  vadd: "Adds an element to a vector set, or replaces its vector.",
  vrem: "Removes an element from a vector set.",
  vsetattr: "Sets or removes the JSON attribute of an element.",
  vcard: "Returns the number of elements in a vector set.",
  vdim: "Returns the dimension of the vectors in a vector set.",
  vemb: "Returns the vector of an element.",
  vgetattr: "Returns the JSON attribute of an element.",
  vinfo: "Returns the size and the settings of a vector set.",
  vismember: "Tests whether an element is in a vector set.",
  vrandmember: "Returns random elements of a vector set.",
  vrange: "Returns the elements of a vector set in a lexicographical range.",
  vsim: "Returns the elements that are most similar to a vector or an element.",
  vlinks: "Returns the nearest neighbors of an element.",
};

const commands = [...vectorElementCommands, ...vectorSearchCommands]
  .map((command) => command.path === "write" ? since(SINCE.vectorSets, command) : command);

function addAll(set: ModuleValues[typeof VECTOR_SET], elements: Iterable<SetElement>): void {
  for (const [name, vector, attribute] of elements) {
    set.set(name, vector);
    if (attribute !== "") set.setAttribute(name, attribute);
  }
}

/** Vector sets, as Redis 8 has them. */
export const vectorSetType: ModuleType<typeof VECTOR_SET, VectorSetContents> = {
  name: VECTOR_SET,
  label: "Vector set",
  since: SINCE.vectorSets,
  module: { name: "vectorset", version: 1 },
  aclCategory: "vectorset",
  commands,
  descriptions: Object.fromEntries(commands.map(({ name, path }): [string, Description] => [name, {
    summary: SUMMARIES[name],
    since: "8.0.0",
    group: "module",
    complexity: path === "local"
      ? "O(N) where N is the number of elements."
      : "O(log(N)) for each element.",
    flags: path === "local" ? ["readonly", "module", "noscript", "no_multi"] : ["module"],
    categories: ["@vectorset", path === "write" ? "@write" : "@read"],
  }])),
  summaryCommand: "VINFO",
  isCopiedByRedis: false,
  exported: {
    loadedBy: [],
    plural: "Vector sets",
    note: "Only Balsa loads such a file, as Redis's format needs a graph",
  },
  rdbVersion: RDB_VERSION,
  dump: (set) => ({
    header: set.header(),
    size: set.size,
    *elements() {
      for (const name of set.names()) {
        yield [name, set.vector(set.idOf(name)), set.attribute(name)!];
      }
    },
  }),
  fill(set, { header, elements }) {
    set.create(header);
    addAll(set, elements());
  },
  read: readRdb,
  write: writeRdb,
  *rebuild(_key, { header, elements }, bytesMax) {
    const bytesOf = ([name, , attribute]: SetElement) =>
      2 * name.length + attribute.length + 8 * header.dimensions + 256;
    let isFirst = true;
    for (const run of runsOf(elements(), bytesMax, bytesOf)) {
      const contents = { header, size: run.length, elements: () => run };
      yield isFirst ? { first: contents } : { part: [...writeRdb(contents)].join("") };
      isFirst = false;
    }
  },
  addPart(set, reader) {
    const { header, elements } = readRdb(reader, RDB_VERSION);
    const { dimensions, quantization } = set.header();
    if (header.dimensions !== dimensions || header.quantization !== quantization) {
      throw new BadDump();
    }
    addAll(set, elements());
  },
  memoryBytes: (set) => set.elementBytes,
};
