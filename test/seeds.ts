import { randomInt } from "node:crypto";
import process from "node:process";

let drawn: number | undefined;

/**
 * Returns the seed of a random test: `fixed`, so that a commit always runs the same cases, unless
 * BALSA_SEED is set. BALSA_SEED=random draws a seed for this process and prints it.
 */
export function testSeed(fixed = 1): number {
  const setting = process.env.BALSA_SEED;
  if (setting === undefined || setting === "") return fixed;
  if (/^-?\d+$/.test(setting)) return Number(setting);
  if (setting !== "random") throw new Error(`BALSA_SEED=${setting}: expected a number or "random"`);
  if (drawn === undefined) console.log(`BALSA_SEED=${drawn = randomInt(1_000_000)}`);
  return drawn;
}
