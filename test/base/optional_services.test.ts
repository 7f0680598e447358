import { expect, test } from "bun:test";
import { OptionalServices } from "../../src/base/optional_services.ts";

function makeServices(): [OptionalServices, unknown[]] {
  const logged: unknown[] = [];
  const quiet = { debug() {}, info() {}, warn() {} };
  const error = (_: string, fields: unknown) => logged.push(fields);
  return [new OptionalServices({ ...quiet, error }), logged];
}

function fail(): never {
  throw new TypeError("defect");
}

test("an error stops its own service, and is logged once", () => {
  const [services, logged] = makeServices();
  expect(services.run("a", () => 1)).toBe(1);
  expect(services.run("a", fail)).toBeUndefined();
  expect(services.run("a", () => 1)).toBeUndefined();
  services.stop("a", new Error("later"));
  expect(services.run("b", () => 2)).toBe(2);
  expect(services.stopped).toEqual([{ name: "a", error: "defect" }]);
  expect(logged).toEqual([{ service: "a", error: expect.stringContaining("TypeError: defect") }]);
});

test("asynchronous work never rejects", async () => {
  const [services] = makeServices();
  expect(await services.runAsync("a", () => Promise.resolve(1))).toBe(1);
  expect(await services.runAsync("a", () => Promise.reject("late"))).toBeUndefined();
  expect(await services.runAsync("b", fail)).toBeUndefined();
  expect(services.stopped).toEqual([{ name: "a", error: "late" }, { name: "b", error: "defect" }]);
});
