import { expect, test } from "bun:test";
import { type EffectsView, withEffects } from "../../src/commands/effects_view.ts";
import { LocalRunner } from "./local_runner.ts";

test("building the stream for replicas spends nothing of a tenant's max-work", () => {
  const { context } = new LocalRunner(/* nowMs */ 0);
  const { work } = context.ops;
  const effects = { onCommandRun: () => work.spend(1000) } as unknown as EffectsView;
  context.tenantEffects = { of: () => effects, endCommand() {} };
  work.calibrate(work.unitsLeft = 10);
  expect(withEffects(context, { name: "set" }, ["SET", "k", "v"], () => 1)).toBe(1);
  expect(work.unitsLeft).toBe(10);
});
