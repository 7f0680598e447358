import { execFileSync, spawn } from "node:child_process";
import { randomInt } from "node:crypto";
import { once } from "node:events";
import { parseArgs } from "node:util";
import { messageOf } from "../../src/base/errors.ts";
import { testSeed } from "../seeds.ts";
import { hasProgram } from "../system/harness.ts";
import { EVENTS } from "./events.ts";
import { LOADS } from "./loads/all.ts";
import { canRelayPackets, RELAY_NEEDS } from "./network/packet_network.ts";
import { programsOf } from "./programs.ts";
import { describeSetup, drawSetup } from "./setup.ts";
import { soak } from "./soak.ts";

const HELP = `[BALSA_SEED=N] [BALSA_BINARY=FILE] bun run soak [FLAGS]

Runs the manual's cluster under ordinary loads and events, and expects no harm. The seed draws the
setup. It tests BALSA_BINARY, --aot and --package, or without any, all builds of this checkout.

  --aot FILE         an executable of ./compile.sh --with bun --aot
  --package DIR      the bundle of a release (dist/package), to run on Deno
  --seconds N        how long new steps start (300); from 300 on, an outage of minutes may follow
  --short            each event once, no bursts, and only the checks that do not depend on time
  --loads NAME,…     instead of the drawn ones: ${Object.keys(LOADS).join(", ")}
  --events NAME,…    the same: ${Object.keys(EVENTS).join(", ")}
  --plan             print the setup, and run nothing

Exit codes: 0 passed, 1 failed, 2 could not start, 3 void: the host stalled.`;

/** A shorter run draws no outage, which would take most of its time. */
const OUTAGE_FROM_MS = 300_000;
const EXIT_CODES = { passed: 0, failed: 1, unusable: 2, void: 3 };

function namesOf<T extends string>(
  text: string | undefined,
  all: Record<T, unknown>,
): T[] | undefined {
  const names = text?.split(",").filter((name) => name !== "");
  const unknown = names?.find((name) => !Object.hasOwn(all, name));
  if (unknown !== undefined) {
    throw new Error(`"${unknown}" is none of ${Object.keys(all).join(", ")}`);
  }
  return names as T[] | undefined;
}

/** Runs this command again in a network namespace, from which no packet can leave. */
async function runIsolated(): Promise<number> {
  if (!canRelayPackets()) throw new Error(`The soak test needs root, ${RELAY_NEEDS}`);
  const env = Object.fromEntries(
    Object.entries(process.env).filter(([name]) => !/_proxy$/i.test(name)),
  );
  const words = ["--net", "setpriv", "--pdeathsig", "TERM", ...process.argv, "--isolated"];
  const child = spawn("unshare", words, { stdio: "inherit", env });
  for (const signal of ["SIGINT", "SIGTERM"] as const) process.on(signal, () => child.kill(signal));
  return (await once(child, "exit"))[0] ?? EXIT_CODES.unusable;
}

async function main(): Promise<number> {
  const { values } = parseArgs({
    options: {
      help: { type: "boolean", short: "h" },
      aot: { type: "string" },
      package: { type: "string" },
      seconds: { type: "string", default: "300" },
      short: { type: "boolean" },
      loads: { type: "string" },
      events: { type: "string" },
      plan: { type: "boolean" },
      isolated: { type: "boolean" },
    },
  });
  if (values.help) {
    console.log(HELP);
    return 0;
  }
  const durationMs = Number(values.seconds) * 1000;
  if (!(durationMs >= 10_000)) {
    throw new Error(`--seconds takes 10 or more, not "${values.seconds}"`);
  }
  if (!values.isolated && !values.plan) return await runIsolated();
  const drawn = drawSetup(testSeed(randomInt(1_000_000)));
  const events = namesOf(values.events, EVENTS) ??
    drawn.events.filter((name) => name !== "outage" || durationMs >= OUTAGE_FROM_MS);
  const loads = [...namesOf(values.loads, LOADS) ?? drawn.loads];
  if (events.includes("slow-reads") && !loads.includes("archive")) loads.push("archive");
  if (events.includes("move-tenant") && !loads.includes("tenants")) loads.push("tenants");
  const setup = { ...drawn, loads, events };
  console.log(describeSetup(setup));
  if (values.plan) return 0;
  if (loads.includes("operator") && !hasProgram("sqlite3")) throw new Error("Cannot find sqlite3");
  execFileSync("ip", ["link", "set", "lo", "up"]);
  const programs = programsOf(process.env.BALSA_BINARY, values.package, values.aot);
  for (const { name, command } of programs) console.log(`${name}: ${command.at(-1)}`);
  // Servers would take these for settings.
  for (const name in process.env) if (/^BALSA_(?!TEST_KEEP)/.test(name)) delete process.env[name];
  const verdict = await soak(setup, programs, values.short ? "short" : { durationMs });
  console.log(`verdict: ${verdict}`);
  return EXIT_CODES[verdict];
}

try {
  process.exit(await main());
} catch (error) {
  console.error(messageOf(error));
  process.exit(EXIT_CODES.unusable);
}
