import { expect, test } from "bun:test";
import { Prng } from "../../../src/base/prng.ts";
import {
  findPacked,
  foundValue,
  packedStrings,
  withElement,
  withValue,
} from "../../../src/storage/collections/packed_elements.ts";
import { pack } from "../../../src/storage/collections/packing.ts";

/** Strings that look like the numbers and brackets before them. */
const WORDS = ["", "1", "]", ",", "1,2]", "[3]", "a", "ab", "b", "\xff\0", "x".repeat(120)];

test.each(["hash", "set"] as const)("changes of a packed %s give what packing gives", (type) => {
  const prng = new Prng(7);
  const word = () => WORDS[prng.below(WORDS.length)];
  const width = type === "hash" ? 2 : 1;
  for (let round = 0; round < 300; round++) {
    // Every other one has gaps between its places, as after a removal.
    const places = round % 2 === 0 ? [] : [2, 9];
    const rows = places.map((place) => [`n${place}`, place, "v"]);
    let packed = rows.length === 0 ? "" : pack(type, rows);
    for (let step = 0; step < 20; step++) {
      const [name, value] = [word(), word()];
      const row = rows.find(([known]) => known === name);
      expect(findPacked(packed, width, rows.length, name)).toBe(row !== undefined);
      if (row === undefined) {
        packed = withElement(packed, name, type === "hash" ? value : undefined);
        rows.push([name, Number(rows.at(-1)?.[1] ?? 0) + 1, value]);
      } else if (type === "hash") {
        expect(foundValue(packed)).toBe(row[2] as string);
        packed = withValue(packed, rows.length, value);
        row[2] = value;
      }
      expect(packed).toBe(pack(type, rows));
      expect(packedStrings(packed, width * rows.length))
        .toEqual(rows.flatMap(([name, , value]) => [name, value].slice(0, width) as string[]));
    }
  }
});

test("a packed value that is cut off is damaged", () => {
  const cut = pack("hash", [["name", 1, "Ada"]]).slice(0, -1);
  for (const name of ["name", "other"]) {
    expect(() => findPacked(cut, 2, 1, name)).toThrow("all elements are packed");
  }
});
