// Large writes on thin links, with TLS between the nodes. The kernel's TCP handles delay and loss.
import { type Host, type LinkShape, PacketNetwork } from "../../soak/network/packet_network.ts";
import { bunPath, launch, runToEnd, sleep } from "../../system/harness.ts";
import { median } from "../load.ts";
import { table } from "../report.ts";
import { startBalsaStore, startEtcdStore, type Store } from "./stores.ts";

interface Burst {
  readonly name: string;
  readonly link: LinkShape;
  /** The index of the clients' node; 0 is the leader. */
  readonly at: number;
  readonly clients: number;
  readonly valueBytes: number;
  /** Whether the clients write in a loop, or once. */
  readonly repeats: boolean;
}

const BURSTS: readonly Burst[] = [{
  name: "20 writers of 100 kB at the leader; 70 ms, 0.1 % loss",
  link: { roundTripMs: 70, loss: 0.001 },
  at: 0,
  clients: 20,
  valueBytes: 100_000,
  repeats: true,
}, {
  name: "50 writes of 200 kB at a follower; 80 ms, 20 Mbit/s",
  link: { roundTripMs: 80, bytesPerSecond: 2_500_000 },
  at: 1,
  clients: 50,
  valueBytes: 200_000,
  repeats: false,
}];
const COLUMNS = ["elections", "errors", "sent / written", "MB/s", "of TCP", "read ms", "of idle"];

/** Yields a table for each burst, with Balsa, and with `etcd` if it is given. */
export async function* benchBursts(seconds: number, etcd?: string): AsyncGenerator<string> {
  const network = await PacketNetwork.open(3);
  const { hosts } = network;
  const starts = [() => startBalsaStore(hosts), ...etcd ? [() => startEtcdStore(etcd, hosts)] : []];
  try {
    for (const burst of BURSTS) {
      for (const [at, host] of hosts.entries()) {
        network.shape(host, hosts[(at + 1) % 3], burst.link);
      }
      const rows: string[][] = [];
      for (const start of starts) {
        const store = await start();
        rows.push([store.name, ...await measure(store, network, burst, seconds)]);
        await store.stop();
      }
      yield table([burst.name, ...COLUMNS], rows);
    }
  } finally {
    network.close();
  }
}

async function measure(
  store: Store,
  network: PacketNetwork,
  burst: Burst,
  seconds: number,
): Promise<string[]> {
  const { port } = store.nodes[burst.at];
  const read = await store.connect(port, "linearizable");
  const writers = await Promise.all(
    Array.from({ length: burst.clients }, () => store.connect(port, "write")),
  );
  let [errors, writtenBytes] = [0, 0];
  const readDuring = async (work: Promise<unknown>): Promise<number> => {
    const timesMs: number[] = [];
    let isOver = false;
    for (void work.then(() => isOver = true); !isOver; await sleep(20)) {
      const startMs = performance.now();
      await read("small").catch(() => errors++);
      timesMs.push(performance.now() - startMs);
    }
    return median(timesMs);
  };
  const idleMs = await readDuring(sleep(3000));
  const sentBytes = () =>
    network.hosts.flatMap((from) => network.hosts.map((to) => network.sentBytes(from, to)));
  const [term, sentBefore, startMs] = [await store.term(), sentBytes(), performance.now()];
  let tookMs = 0;
  const busyMs = await readDuring(Promise.all(writers.map(async (write, at) => {
    do {
      await write(`page${at}`, "v".repeat(burst.valueBytes)).then(
        () => writtenBytes += burst.valueBytes,
        () => errors++,
      );
      tookMs = performance.now() - startMs;
    } while (burst.repeats && tookMs < seconds * 1000);
  })));
  // The slower follower has all entries when it answers a read.
  for (const node of store.nodes) {
    await (await store.connect(node.port, "linearizable"))("small").catch(() => {});
  }
  const mostBytes = Math.max(...sentBytes().map((bytes, at) => bytes - sentBefore[at]));
  const elections = await store.term() - term;
  const tcpMs = await timeOfTcp(network.hosts, writtenBytes);
  const ratios = [mostBytes / writtenBytes, writtenBytes / tookMs / 1000, tcpMs / tookMs];
  return [
    `${elections}`,
    `${errors}`,
    ...ratios.map((each) => each.toFixed(2)),
    busyMs.toFixed(0),
    (busyMs / idleMs).toFixed(1),
  ];
}

/** How long one open TCP connection takes for this many bytes and an answer. */
async function timeOfTcp([from, to]: readonly Host[], bytes: number): Promise<number> {
  const sink = `net.createServer((s) => s.resume()).listen(9000, () => console.log("ready"))`;
  const source = `const s = net.connect(9000, "${to.address}", () => {
    const start = Date.now();
    s.resume().end(Buffer.alloc(${bytes})).on("end", () => console.log(String(Date.now() - start)));
  })`;
  const server = launch([...to.wrapper, bunPath(), "-e", sink], "", {});
  await server.waitFor(/ready/);
  const { output } = await runToEnd([...from.wrapper, bunPath(), "-e", source]);
  await server.server.kill9();
  return Number(output);
}
