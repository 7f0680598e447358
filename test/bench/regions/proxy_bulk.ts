// Short requests beside large values, on a lossy link between a proxy and its node.
import { PacketNetwork } from "../../soak/network/packet_network.ts";
import {
  balsaCommand,
  bunPath,
  DEFAULT_RUNTIME,
  launch,
  scratchDirectory,
  sleep,
} from "../../system/harness.ts";
import { RespClient } from "../../system/resp_client.ts";
import { median } from "../load.ts";
import { table } from "../report.ts";

interface Load {
  readonly loss: number;
  readonly clients: number;
  readonly bytes: number;
  readonly command: "GET" | "SET";
}

const LOADS: readonly Load[] = (["GET", "SET"] as const).flatMap((command) => [
  { loss: 0.001, clients: 1, bytes: 1_000_000, command },
  { loss: 0.01, clients: 30, bytes: 20_000, command },
]);
const [PROXY_PORT, RELAY_PORT] = [6379, 6380];
const PASSWORD = "the-password-of-this-benchmark";
/** Slow start would inflate the rate of new connections. */
const WARM_UP_MS = 4000;

/** Compares the proxy with a TCP relay, which gives each client a connection of its own. */
export async function benchProxyBulk(seconds: number): Promise<string> {
  const network = await PacketNetwork.open(2);
  const [near, far] = network.hosts;
  const balsa = balsaCommand(DEFAULT_RUNTIME)!;
  const relay = `net.createServer({ noDelay: true }, (a) => {
    const b = net.connect(6379, "${far.address}").setNoDelay();
    a.on("error", () => b.destroy()).pipe(b).on("error", () => a.destroy()).pipe(a);
  }).listen(${RELAY_PORT}, "0.0.0.0", () => console.log("ready to accept"))`;
  network.shape(near, far, { roundTripMs: 80 });
  const processes = [
    [
      ...far.wrapper,
      ...balsa,
      "serve",
      `--host=${far.address}`,
      `--password=${PASSWORD}`,
      "--http-port=0",
      `--data=${scratchDirectory()}/data`,
    ],
    [...near.wrapper, ...balsa, "proxy", `--host=${near.address}`, `--nodes=${far.address}`],
    [...near.wrapper, bunPath(), "-e", relay],
  ].map((words) => launch(words, "", {}));
  try {
    await Promise.all(processes.map((each) => each.waitFor(/ready to accept/)));
    const rows: string[][] = [];
    for (const load of LOADS) {
      network.shape(near, far, { roundTripMs: 80, loss: load.loss });
      // The link has no limit on its rate, so both can run at once.
      const [own, other] = await Promise.all(
        [PROXY_PORT, RELAY_PORT].map((port) => measure(near.address, port, load, seconds)),
      );
      const figures = [own.shortMs, own.shortMs / other.shortMs, own.rate, own.rate / other.rate];
      const name = `${load.clients} × ${load.command} of ${load.bytes / 1000} kB, ${
        100 * load.loss
      } % loss`;
      rows.push([name, ...figures.map((each, at) => each.toFixed(at === 0 ? 0 : 2))]);
    }
    return table(
      ["through a proxy, 80 ms", "short GET ms", "of direct", "MB/s", "of direct"],
      rows,
    );
  } finally {
    await Promise.all(processes.map(({ server }) => server.kill9()));
    network.close();
  }
}

async function measure(
  host: string,
  port: number,
  { clients, bytes, command }: Load,
  seconds: number,
): Promise<{ shortMs: number; rate: number }> {
  const all = await Promise.all(
    Array.from({ length: clients + 1 }, () => RespClient.open(port, host)),
  );
  const value = "v".repeat(bytes);
  await Promise.all(all.map((each) => each.command("AUTH", PASSWORD)));
  await all[1].command("SET", "large", value);
  const startMs = performance.now() + WARM_UP_MS;
  const timesOf = async (
    client: RespClient,
    words: readonly string[],
    pauseMs: number,
  ): Promise<number[]> => {
    const timesMs: number[] = [];
    for (let nowMs; (nowMs = performance.now()) < startMs + 1000 * seconds; await sleep(pauseMs)) {
      const reply = await client.command(...words);
      if (reply !== null && typeof reply !== "string") throw new Error(JSON.stringify(reply));
      if (nowMs >= startMs) timesMs.push(performance.now() - nowMs);
    }
    client.close();
    return timesMs;
  };
  const words = command === "GET" ? ["GET", "large"] : ["SET", "large", value];
  const [short, ...long] = await Promise.all(
    all.map((each, at) => at === 0 ? timesOf(each, ["GET", "short"], 50) : timesOf(each, words, 0)),
  );
  const totalMs = long.flat().reduce((sum, each) => sum + each, 0);
  return { shortMs: median(short), rate: clients * long.flat().length * bytes / totalMs / 1000 };
}
