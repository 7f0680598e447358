import { expect, test } from "bun:test";
import { utf8Encode } from "../../../src/base/bytes.ts";
import { oneNode } from "./one_node.ts";

const { run, matches } = oneNode();

async function spices(): Promise<void> {
  await run("FT.CREATE idx SCHEMA title TEXT body TEXT tenant TAG mail TAG");
  await run("HSET a tenant a mail x@y.com body one title", "salt pepper");
  await run("HSET b tenant b mail z@y.com body pepper title sugar");
  await run("HSET c tenant a body salt title", "sugar cane");
}

test.each([
  // The query, and its matches in dialect 1 and in dialect 2.
  ["@tenant:{b} salt|sugar", "b", "b c"],
  ["@tenant:{a} salt|sugar", "a c", "a b c"],
  ["salt|sugar @tenant:{b}", "b", "a b c"],
  ["@tenant:{b} (salt|sugar)", "b", "b"],
  ["@title:salt|pepper", "a", "a b"],
  ["@title:sugar pepper", "", "b"],
  ["@title:sugar @body:pepper", "b", "b"],
  ["@title:salt|@body:pepper", "a", "a b"],
  ["(@title:salt)|(@body:pepper)", "a b", "a b"],
  ["@title|body:(@body:salt)", "c", "c"],
  ["salt pepper|cane", "a c", "a c"],
  ["-salt|cane", "b", "b c"],
  ["-salt pepper", "b c", "b"],
  ["sugar -salt -one", "b", "b"],
])("%s has the precedence of each dialect", async (query, first, second) => {
  await spices();
  expect([await matches(query), await matches(query, "DIALECT", "2")]).toEqual([first, second]);
});

test("INFIELDS also limits the fields that a query names", async () => {
  await spices();
  expect(await matches("salt", "INFIELDS", "1", "body")).toBe("c");
  expect(await matches("@title:salt", "INFIELDS", "1", "body")).toBe("");
});

test.each([
  "salt & pepper",
  "#salt #pepper",
  "(salt pepper)?",
  '"salt", pepper',
  "salt/pepper!",
  "salt\\pepper",
  "salt + pepper.",
  "...salt ^ `pepper` @ $",
  "salt <pepper>",
  "salt = pepper\\",
])("punctuation separates the words of %s", async (query) => {
  await spices();
  expect([await matches(query), await matches(query, "DIALECT", "2")]).toEqual(["a", "a"]);
});

test.each(["x@y.com", "x\\@y\\.com", "X\\@Y.COM"])("a parameter has the tag %s", async (tag) => {
  await spices();
  expect(await matches("@mail:{$m}", "PARAMS", "2", "m", tag, "DIALECT", "2")).toBe("a");
});

test("SLOP reaches across fields, and an exact phrase does not", async () => {
  await run("FT.CREATE idx SCHEMA x TEXT y TEXT");
  await run("HSET a x", "red apple", "y", "green pear");
  expect(await matches("red pear", "SLOP", "2")).toBe("a");
  expect(await matches("red pear", "SLOP", "1")).toBe("");
  expect(await matches("pear red", "SLOP", "2", "INORDER")).toBe("");
  expect(await matches("@x:(red pear)", "SLOP", "100")).toBe("");
  expect(await matches('"apple green"')).toBe("");
});

const WORDS = ["Zürich", "Москва", "οδός", "κόσμος", "Հայաստան", "ǆungla", "𐐨𐐩𐐪𐐫", "ⴀⴁⴂⴃ"];

test.each(WORDS)("each kind of term finds %s in any case", async (word) => {
  await run("FT.CREATE idx SCHEMA t TEXT g TAG");
  const cases = [word.toLowerCase(), word.toUpperCase()];
  for (const [at, text] of cases.entries()) {
    await run(`HSET k${at} t`, utf8Encode(text), "g", utf8Encode(text));
  }
  for (const text of cases) {
    const letters = [...text];
    const [start, end] = [letters.slice(0, 3).join(""), letters.slice(-2).join("")];
    const terms = [text, `"${text}"`, `${start}*`, `${text}*`, `*${end}`, `*${start}*`, "$p"];
    terms.push(`w'${start}*'`, `w'?${letters.slice(1).join("")}'`);
    const queries = [...terms.flatMap((term) => [`@t:${term}`, `@g:{${term}}`]), `%${text}x%`];
    for (const query of queries) {
      const options = ["PARAMS", "2", "p", utf8Encode(text), "DIALECT", "2"];
      expect(await matches(utf8Encode(query), ...options), query).toBe("k0 k1");
    }
  }
});

test.each([
  ["@g:{$a $b}", "k"],
  ["@g:{new $b}", "k"],
  ['@g:{"C:\\temp"}', "k"],
  ["@n:[- 1 + 1]", "k"],
  ["@n:[(0]", expect.stringContaining("needs two bounds")],
  ["@p:[0 0 inf km]", "k"],
  ["(salt corn)=>{$slop: 98}", ""],
  ["(salt corn)=>{$slop: 99}", "k"],
])("%s gives %s", async (query, expected) => {
  await run("FT.CREATE idx ON JSON SCHEMA $.g AS g TAG $.n AS n NUMERIC $.p AS p GEO $.t TEXT");
  const document = { g: ["new york", "C:\\temp"], n: 0, p: "170,80", t: ["salt", "corn"] };
  await run("JSON.SET k $", JSON.stringify(document));
  expect(await matches(query, ..."PARAMS 4 a new b york DIALECT 2".split(" "))).toEqual(expected);
});
