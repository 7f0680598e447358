import { afterAll, expect, test } from "bun:test";
import { readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { bunServerVariables, withoutRefusedOptions } from "../../src/runtime/start_settings.ts";
import { testWhere } from "../machine.ts";
import { balsaCommand, cleanupAll, freePort, launch, scratchDirectory } from "../system/harness.ts";

afterAll(cleanupAll);

const onLinux = testWhere(process.platform === "linux", "Linux");
const withBash = testWhere(
  process.platform === "linux" && Bun.which("bash") !== null,
  "Linux and bash",
);

withBash("a server that replaces its process keeps its id, name and inherited files", async () => {
  const directory = scratchDirectory();
  const [bun, ...script] = balsaCommand("bun")!;
  symlinkSync(bun, join(directory, "linked"));
  const flags = ["--data", join(directory, "data"), "--port", String(await freePort())];
  const words = [join(directory, "linked"), ...script, "serve", ...flags, "--http-port", "0"];
  const shell = ["bash", "-c", 'exec "$@" --config <(echo daemonize yes)', "bash"];
  const running = launch([...shell, ...words], "", {});
  await running.waitFor(/daemonize yes has no effect/);
  const read = (name: string) => readFileSync(`/proc/${running.server.pid}/${name}`, "utf8");
  expect(read("environ")).toContain("MIMALLOC_PURGE_HOLES_MIN_INTERVAL=");
  expect(read("environ")).toContain("BUN_JSC_gcMaxHeapSize=");
  expect(read("comm")).toBe("linked\n");
});

onLinux("a server starts on a Bun that refuses one of the variables", async () => {
  const directory = scratchDirectory();
  const [bun, main] = balsaCommand("bun")!;
  const [laterBun, preload] = [join(directory, "bun"), join(directory, "preload.js")];
  const script = `[ -z "$BUN_JSC_gcMaxHeapSize" ] || export BUN_JSC_unknown=1\nexec ${bun} "$@"`;
  writeFileSync(laterBun, `#!/bin/sh\n${script}\n`, { mode: 0o755 });
  const version = 'Object.defineProperty(process.versions, "bun", { value: "9.0.0" })';
  writeFileSync(preload, `process.execPath = ${JSON.stringify(laterBun)}; ${version};`);
  const flags = ["--data", join(directory, "data"), "--port", "0", "--peer-port", "0"];
  const words = [bun, "--preload", preload, main, "serve", ...flags, "--http-port", "0"];
  const running = launch(words, "", {});
  await running.waitFor(/ready to accept connections/);
  expect(running.output()).toContain("does not start with BUN_JSC_gcMaxHeapSize");
});

/** glibc reserves an aligned range of this size for each arena but the first. */
const ARENA_BYTES = 2 ** 26;

testWhere(process.platform === "linux" && balsaCommand("deno") !== undefined, "Linux and Deno")(
  "the threads of a server on Deno share one heap of the C library",
  async () => {
    const flags = ["--data", join(scratchDirectory(), "data"), "--port", "0", "--peer-port", "0"];
    const words = [...balsaCommand("deno")!, "serve", ...flags, "--http-port", "0"];
    const running = launch(["env", "-u", "MALLOC_ARENA_MAX", ...words], "", {});
    await running.waitFor(/ready to accept connections/);
    const maps = readFileSync(`/proc/${running.server.pid}/maps`, "latin1");
    // The used part of an arena is followed by its inaccessible rest.
    const arenas = [...maps.matchAll(/^(\w+)-(\w+) rw-p .*\n(?=\2-(\w+) ---p )/gm)]
      .map(([, start, , end]) => [parseInt(start, 16), parseInt(end, 16)])
      .filter(([start, end]) => start % ARENA_BYTES === 0 && end - start === ARENA_BYTES);
    expect(arenas).toEqual([]);
  },
);

test("a method stays optimized if the objects of its first calls have been collected", () => {
  const script = `
    import { noInline, numberOfDFGCompiles } from "bun:jsc";
    class Client { #count = 1; count() { return this.#count; } }
    class Other extends Client {}
    const kept = [new Client(), new Other()];
    noInline(Client.prototype.count);
    (() => new Other().count() + new Client().count())();
    await Bun.sleep(5);
    Bun.gc(true);
    for (let i = 0; i < 3e6; i++) kept[0].count();
    console.log(numberOfDFGCompiles(Client.prototype.count));`;
  const env = { ...withoutRefusedOptions(bunServerVariables()), BUN_JSC_useConcurrentJIT: "0" };
  const { stdout } = Bun.spawnSync([process.execPath, "--eval", script], { env });
  expect(String(stdout)).toBe("1\n");
});
