import { afterEach, expect, test } from "bun:test";
import { TestCertificates } from "../cluster/certificates.ts";
import { cleanupAll, freePort, startBalsa } from "../harness.ts";
import { RespClient } from "../resp_client.ts";
import { metricOf, startProxy } from "./harness.ts";

afterEach(cleanupAll);

test.each(["bun", "deno"] as const)(
  "%s: TLS carries all bytes while writes queue",
  async (runtime) => {
    const [certificates, port] = [await TestCertificates.make("127.0.0.1"), await freePort()];
    await startBalsa({
      runtime,
      env: certificates.environmentOf("127.0.0.1", "required"),
      args: [`--tls-port=${port}`, "--tls-auth-clients=no"],
    });
    const proxy = await startProxy(
      [port],
      ["--tls", "--cacert", certificates.folder.pathOf("ca")],
      runtime,
    );
    await Promise.all([1, 1, 1, 1, 10, 10, 100, 100, 40_000, 40_000].map(async (length, at) => {
      const client =
        await (at % 3 === 0 ? RespClient.openSecure(port) : RespClient.open(proxy.port));
      const [value, short] = ["\x00\x80\xc3\xff".repeat(length), "\xe4"];
      for (let left = 40; left > 0; left--) {
        const replies = await client.pipeline([["ECHO", value], ["SET", "k", short], ["GET", "k"], [
          "ECHO",
          short,
        ]]);
        expect(`${replies}` === `${[value, "OK", short, short]}`).toBe(true);
      }
    }));
    expect(await metricOf(proxy, "moves_total")).toBe(0);
  },
);
