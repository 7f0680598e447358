import { afterAll, expect } from "bun:test";
import { testWhere } from "../../machine.ts";
import { bunPath, cleanupAll, launch, runToEnd } from "../../system/harness.ts";
import { canRelayPackets, PacketNetwork, RELAY_NEEDS } from "./packet_network.ts";

afterAll(cleanupAll);

const BYTES = 500_000;
const SERVER = `Bun.serve({ port: 80, fetch: () => new Response("x".repeat(${BYTES})) });
  console.log("ready")`;
const CURL_TIMED_OUT = 28;

testWhere(canRelayPackets(), RELAY_NEEDS)("a link delays, limits, counts and cuts", async () => {
  const network = await PacketNetwork.open(2);
  try {
    const [a, b] = network.hosts;
    await launch([...b.wrapper, bunPath(), "-e", SERVER], "", {}).waitFor(/ready/);
    const curl = ["curl", "--noproxy", "*", "-so", "/dev/null", b.address];
    network.shape(a, b, { roundTripMs: 40, bytesPerSecond: BYTES });
    network.cut(b, a);
    expect((await runToEnd([...a.wrapper, ...curl, "-m", "1.5"])).code).toBe(CURL_TIMED_OUT);
    expect(network.sentBytes(b, a)).toBeLessThan(1000);
    expect((await runToEnd(curl)).code).toBe(0);
    network.heal();
    const { output } = await runToEnd([
      ...a.wrapper,
      ...curl,
      "-w",
      "%{time_connect} %{time_total}",
    ]);
    const [connectSeconds, totalSeconds] = output.split(" ").map(Number);
    expect(connectSeconds).toBeGreaterThan(0.04);
    expect(totalSeconds).toBeGreaterThan(1);
    expect(network.sentBytes(b, a)).toBeGreaterThan(BYTES);
  } finally {
    network.close();
  }
});
