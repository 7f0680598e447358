// Measures what an open console costs a node: bun test/console/cost.ts [SECONDS] [ROUNDS]
import { chromium } from "playwright-core";
import { cpuSeconds, startBalsa } from "../system/harness.ts";

const [seconds = 30, rounds = 3] = process.argv.slice(2).map(Number);
/** The first requests fetch the figures of the last hour. */
const SETTLE_MS = 5000;
const BLANK = "about:blank";
const PAGES = ["/cluster", "/metrics", "/data", "/live"];

const server = await startBalsa();
const browser = await chromium.launch({
  executablePath: Bun.which("chromium") ?? undefined,
  args: ["--disable-background-networking", "--disable-component-update", "--disable-sync"],
});
const page = await browser.newPage();

/** The processor time of the node while a page is open, in percent of a core. */
async function share(address: string): Promise<number> {
  await page.goto(address);
  await Bun.sleep(SETTLE_MS);
  const startMs = performance.now();
  const before = cpuSeconds(server.pid);
  await Bun.sleep(seconds * 1000);
  const passed = (performance.now() - startMs) / 1000;
  return (cpuSeconds(server.pid) - before) / passed * 100;
}

// The machine's other work costs time too, so the idle node is measured before each page.
const sums = new Map<string, number>();
for (let round = 0; round < rounds; round++) {
  for (const path of PAGES) {
    const idle = await share(BLANK);
    const open = await share(`http://127.0.0.1:${server.httpPort}/console#${path}`);
    sums.set(path, (sums.get(path) ?? 0) + open - idle);
    console.log(`${path}: ${open.toFixed(2)} % of a core, ${idle.toFixed(2)} % without it`);
  }
}
for (const [path, sum] of sums) console.log(`${path} costs ${(sum / rounds).toFixed(2)} %`);
await browser.close();
await server.stop();
