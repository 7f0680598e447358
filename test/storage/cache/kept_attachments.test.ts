import { expect, test } from "bun:test";
import { Cache } from "../../../src/storage/cache/cache.ts";
import { PAGE, TREE } from "../../../src/storage/cache/record.ts";

const MIB = 1024 * 1024;

test("the clock hand stops while only changes and a document in use fill the cache", () => {
  const cache = new Cache({ limitBytes: 4 * MIB, isLive: () => true, onEvict() {} });
  const document = cache.add(1, 1, TREE, "document", 256);
  document.usedAtS = cache.nowS;
  cache.attach(document, { value: {}, bytes: 3 * MIB });
  for (let id = 2; id < 500; id++) cache.markDirty(cache.add(id, 1, PAGE, "", 4000));
  for (let calls = 0; calls < 1000; calls++) cache.trim();
  expect(cache.moves).toBeLessThan(1000);
  expect(cache.derivedBytes).toBe(3 * MIB);

  cache.setClock(cache.nowS + 5);
  for (let calls = 0; calls < 100; calls++) cache.trim();
  expect(cache.derivedBytes).toBe(0);
});
