// Copies this machine's latest times into test/timings.json, converted to the reference machine.
// Usage: npm run test:record [-- PATH…]. With PATH, only the jobs whose name contains it.
import { existsSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { ROOT } from "./repository.ts";
import * as timings from "./runner/timings.ts";

const paths = process.argv.slice(2);
const recorded = timings.readTimings(timings.RECORDED);
const measured = [...timings.onReferenceMachine(timings.readTimings(timings.MEASURED), recorded)]
  .filter(([name]) => paths.length === 0 || paths.some((part) => name.includes(part)));
const isDeleted = (name: string) => name.endsWith(".ts") && !existsSync(join(ROOT, name));
const kept = [...recorded, ...measured].filter(([name]) => !isDeleted(name));
timings.writeTimings(timings.RECORDED, new Map(kept));
console.log(`Recorded ${measured.length} times in test/timings.json`);
