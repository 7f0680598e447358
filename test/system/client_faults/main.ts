// Runs every installed client through every fault, and prints the pauses as a table.
import { parseArgs } from "node:util";
import { NamespaceNetwork } from "../../chaos/network.ts";
import { SETUPS } from "./clients.ts";
import { type Fault, FAULTS, trial } from "./trial.ts";

const PAUSE_MS_MAX = 10_000;

const list = { type: "string", multiple: true } as const;
const { values } = parseArgs({
  options: {
    setup: list,
    client: list,
    fault: list,
    rounds: { type: "string", default: "2" },
  },
});

/** The items that a flag names; all without the flag. */
function chosen<T>(all: readonly T[], nameOf: (item: T) => string, names?: string[]): T[] {
  return all.filter((item) => names?.includes(nameOf(item)) ?? true);
}

const network = new NamespaceNetwork(`bf${process.pid}`, `10.214.${1 + process.pid % 250}`);
const problem = network.open();
if (problem !== undefined) throw new Error(`Cannot make network namespaces: ${problem}`);

// Exiting ends the processes and removes the namespaces.
for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => process.exit(1));

const faults = chosen(Object.keys(FAULTS) as Fault[], (name) => name, values.fault);
const pauses: number[] = [];
console.log(`| setup | client | ${faults.join(" | ")} |`);
for (const setup of chosen(SETUPS, ({ name }) => name, values.setup)) {
  if (setup.isDiscouraged && values.setup === undefined) continue;
  const wanted = chosen(setup.clients, ({ name }) => name, values.client);
  const clients = wanted.filter((client) => client.isInstalled());
  const cells = new Map(wanted.map(({ name }) => [name, [] as string[]]));
  for (const fault of clients.length === 0 ? [] : faults) {
    const options = { network, fault, rounds: Number(values.rounds), patienceMs: 20_000 };
    for (const result of await trial({ ...options, setup: { ...setup, clients } })) {
      const { client, pauseMs, output } = result;
      pauses.push(pauseMs);
      cells.get(client)!.push(pauseMs === Infinity ? "failed" : (pauseMs / 1000).toFixed(1));
      if (pauseMs > PAUSE_MS_MAX) {
        console.error(`${client}, ${fault}:\n${output}`);
      }
    }
  }
  for (const [name, row] of cells) {
    console.log(`| ${setup.name} | ${name} | ${row.join(" | ") || "not installed"} |`);
  }
}
process.exit(pauses.length > 0 && Math.max(...pauses) <= PAUSE_MS_MAX ? 0 : 1);
