// Random documents and queries, each query with a direct statement of what it matches.
import type { Prng } from "../../../src/base/prng.ts";

export const SCHEMA = "SCHEMA tags TAG n NUMERIC text TEXT NOSTEM v VECTOR FLAT 6 TYPE FLOAT32 " +
  "DIM 3 DISTANCE_METRIC L2";
const TAGS = ["red", "green", "blue", "reddish", "grey"];
const WORDS = ["cat", "cart", "cattle", "dog", "dot", "fox", "box"];

export interface Doc {
  readonly tags?: readonly string[];
  readonly n?: number;
  readonly text?: readonly string[];
  readonly v?: readonly number[];
}

export type Condition = readonly [text: string, matches: (doc: Doc) => boolean];

export function blob(vector: readonly number[]): string {
  return Buffer.from(Float32Array.from(vector).buffer).toString("latin1");
}

export function pick<T>(prng: Prng, items: readonly T[]): T {
  return items[prng.below(items.length)];
}

export function randomVector(prng: Prng): number[] {
  return [0, 0, 0].map(() => prng.below(200) - 100);
}

export function randomDoc(prng: Prng): Doc {
  const some = (items: readonly string[], max: number) =>
    Array.from({ length: 1 + prng.below(max) }, () => pick(prng, items));
  const maybe = <T>(value: T) => prng.below(8) === 0 ? undefined : value;
  return {
    tags: maybe(some(TAGS, 2)),
    n: maybe((prng.below(200) - 100) / 2),
    text: maybe(some(WORDS, 5)),
    v: maybe(randomVector(prng)),
  };
}

/** The fields of a document's hash. */
export function fieldsOf({ tags, n, text, v }: Doc): string[] {
  const values = {
    tags: tags?.join(" , "),
    n,
    text: text?.join(", ").toUpperCase(),
    v: v && blob(v),
  };
  const present = Object.entries(values).filter(([, value]) => value !== undefined);
  return ["other", "x", ...present.flatMap(([name, value]) => [name, String(value)])];
}

export function randomCondition(prng: Prng, depth = 0): Condition {
  const [tag, otherTag] = [pick(prng, TAGS), pick(prng, TAGS)];
  const [word, otherWord] = [pick(prng, WORDS), pick(prng, WORDS)];
  const low = prng.below(100) - 50;
  const high = low + prng.below(40);
  const hasWord = (test: (word: string) => boolean) => (doc: Doc) => doc.text?.some(test) ?? false;
  const hasTag = (test: (tag: string) => boolean) => (doc: Doc) => doc.tags?.some(test) ?? false;
  const simple: Condition[] = [
    [`@tags:{${tag}}`, hasTag((each) => each === tag)],
    [`@tags:{ ${tag} | ${otherTag} }`, hasTag((each) => each === tag || each === otherTag)],
    [`@tags:{${tag.slice(0, 3)}*}`, hasTag((each) => each.startsWith(tag.slice(0, 3)))],
    [`@n:[${low} ${high}]`, ({ n = NaN }) => n >= low && n <= high],
    [`@n:[(${low} (${high}]`, ({ n = NaN }) => n > low && n < high],
    [`@n>${low}`, ({ n = NaN }) => n > low],
    [word, hasWord((each) => each === word)],
    [`@text:${word.slice(0, 2)}*`, hasWord((each) => each.startsWith(word.slice(0, 2)))],
    [`*${word.slice(-2)}`, hasWord((each) => each.endsWith(word.slice(-2)))],
    ["%cot%", hasWord((each) => each === "cat" || each === "dot")],
    [
      `"${word} ${otherWord}"`,
      ({ text = [] }) => ` ${text.join(" ")} `.includes(` ${word} ${otherWord} `),
    ],
    ["*", () => true],
  ];
  if (depth === 3 || prng.below(2) === 0) return pick(prng, simple);
  const [[a, isA], [b, isB]] = [0, 1].map(() => randomCondition(prng, depth + 1));
  return pick<Condition>(prng, [
    [`(${a} ${b})`, (doc) => isA(doc) && isB(doc)],
    [`(${a} | ${b})`, (doc) => isA(doc) || isB(doc)],
    [`-(${a})`, (doc) => !isA(doc)],
    [`(${a} ~(${b}))`, isA],
  ]);
}
