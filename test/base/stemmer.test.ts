import { expect, test } from "bun:test";
import { Prng } from "../../src/base/prng.ts";
import { LANGUAGES, stemmerOf } from "../../src/base/stemmer.ts";

const PARTS = "' 's y ie ies ing ed eed ly ness ation ful ll s a e u b h t sk d l n ge".split(" ");

test("hasStem accepts the stem of each word, and no other", () => {
  const prng = new Prng(1);
  const wrong = LANGUAGES.flatMap((language) => {
    const stem = stemmerOf(language);
    return Array.from(
      { length: language === "english" ? 10_000 : 300 },
      () =>
        Array.from({ length: 1 + prng.below(4) }, () => PARTS[prng.below(PARTS.length)]).join(""),
    ).filter((word) => !stem.hasStem(word, stem(word)) || stem.hasStem(word, stem(word) + "s"));
  });
  expect(wrong).toEqual([]);
});
