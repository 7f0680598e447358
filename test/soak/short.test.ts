import { afterAll, expect } from "bun:test";
import { testWhere } from "../machine.ts";
import { testSeed } from "../seeds.ts";
import { bunPath, cleanupAll, launch } from "../system/harness.ts";
import { canRelayPackets, RELAY_NEEDS } from "./network/packet_network.ts";

afterAll(cleanupAll);

/** It draws one room, the default route and no memory limit, so the test needs no cgroup. */
const SEED = 9;
const LOADS = "history,counters,sessions,http,queue,pages,transactions,direct";
const EVENTS = "stop,kill,freeze,cut-incoming,cut-outgoing,transfer";

testWhere(canRelayPackets(), RELAY_NEEDS)(
  "the manual's cluster keeps each write once while its leaders fail, and its backup restores",
  async () => {
    const { BALSA_BINARY = "", BALSA_TEST_PACKAGE = "" } = process.env;
    const flags = [
      "--short",
      "--loads",
      LOADS,
      "--events",
      EVENTS,
      "--package",
      BALSA_TEST_PACKAGE,
    ];
    const env = { BALSA_RUNTIME: "bun", BALSA_BINARY, BALSA_SEED: `${testSeed(SEED)}` };
    const { server, output } = launch([bunPath(), "test/soak/main.ts", ...flags], "", env);
    const { code } = await server.exited;
    expect(code, output()).toBe(0);
    expect(output()).toContain("verdict: passed");
  },
  600_000,
);
