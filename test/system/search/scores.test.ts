/** Scores follow the formulas of RediSearch 8.8. */

import { expect, test } from "bun:test";
import { oneNode } from "./one_node.ts";

const node = oneNode();
const { run } = node;

/** The best score among the matches. */
async function score(query: string, ...options: string[]): Promise<number> {
  const reply = await run("FT.SEARCH idx", query, "WITHSCORES", "NOCONTENT", ...options);
  return Number((reply as string[])[2]);
}

function bm25(idf: number, frequency: number, relativeLength: number): number {
  return idf * frequency * 2.2 / (frequency + 1.2 * (0.25 + 0.75 * relativeLength));
}

function idf(matches: number, documents: number): number {
  return Math.log(1 + (documents - matches + 0.5) / (matches + 0.5));
}

test("the length of a document counts the weights of its searched words", async () => {
  await run("FT.CREATE idx SCHEMA t TEXT WEIGHT 3.5 u TEXT WEIGHT 0.5 hidden TEXT NOINDEX");
  await run("HSET a t salt u corn hidden", "one two");
  await run("HSET b u rice");
  expect(await score("salt")).toBeCloseTo(bm25(idf(1, 2), 3, 4 / 2.5), 6);
  expect(await score("corn")).toBeCloseTo(bm25(idf(1, 2), 1, 4 / 2.5), 6);
  expect(await score("salt", "SCORER", "TFIDF.DOCNORM")).toBe(3 * 2 / 4);
});

test.each([[4, 6], [2000, 1]])(
  "%d documents count once for a word in two fields",
  async (count, digits) => {
    await run("FT.CREATE idx SCHEMA t TEXT u TEXT");
    const texts = [["salt", "salt"], ["salt", "corn"], ["corn", "salt"], ["corn", "corn"]];
    await node.client.pipeline(Array.from({ length: count }, (_, at) => {
      const [t, u] = texts[Math.floor(4 * at / count)];
      return ["HSET", `k${at}`, "t", t, "u", u];
    }));
    const expected = bm25(idf(count * 3 / 4, count), 2, 1);
    expect(await score("salt")).toBeCloseTo(expected, digits);
    expect(await score("@t:salt")).toBeCloseTo(expected, digits);
  },
);

test("tags and the star have scores, and rank optional tags and unions", async () => {
  await run("FT.CREATE idx SCHEMA t TEXT g TAG");
  await run("HSET a t salt g x");
  await run("HSET b t corn g x,y");
  expect(await score("*")).toBeCloseTo(1, 6);
  expect(await score("@g:{y}")).toBeCloseTo(idf(1, 2), 6);
  expect(await score("@g:{y}", "SCORER", "BM25STD.NORM")).toBe(1);
  for (const query of ["@g:{x|y}", "~@g:{y}"]) {
    expect(await run(`FT.SEARCH idx ${query} NOCONTENT`)).toEqual([2, "b", "a"]);
  }
});

test("SCORE_FIELD ranks the matches of any query, and is not shown", async () => {
  await run("FT.CREATE idx SCORE_FIELD rank SCHEMA g TAG");
  await run("HSET a g x rank 0.1");
  await run("HSET b g x rank 0.9");
  for (const query of ["*", "@g:{x}"]) {
    expect(await run(`FT.SEARCH idx ${query}`)).toEqual([2, "b", ["g", "x"], "a", ["g", "x"]]);
  }
});

test("a prefix counts one of its words", async () => {
  await run("FT.CREATE idx SCHEMA t TEXT");
  await run("HSET a t", "salt salad");
  expect(await score("sal*")).toBe(await score('"salad"'));
});
