/** What a node cannot handle yet stays with the client. */

import { afterAll, expect } from "bun:test";
import { testWhere } from "../../machine.ts";
import { TestCertificates } from "../cluster/certificates.ts";
import { balsaCommand, cleanupAll, freePort, sleep, startBalsa, until } from "../harness.ts";
import { RespClient } from "../resp_client.ts";
import { encoded, MIB, Visitor } from "./consumers.ts";

afterAll(cleanupAll);

const REQUESTS = 100;

for (const runtime of ["bun", "deno", "node"] as const) {
  testWhere(balsaCommand(runtime) !== undefined, runtime)(
    `${runtime}: a blocked TLS client is not read until it is served`,
    async () => {
      const env = (await TestCertificates.make("localhost")).environmentOf("localhost", "off");
      const port = await freePort();
      const server = await startBalsa({
        runtime,
        env,
        args: ["--tls-port", `${port}`, "--tls-auth-clients=no"],
      });
      const visitor = new Visitor({ port, httpPort: 0, hasTls: true });
      let [replies, sent] = ["", 0];
      const socket = visitor.send("BLPOP jobs 0\r\n").on("data", (chunk) => replies += chunk);
      const request = encoded([["PUBLISH", "news", "x".repeat(MIB)]]);
      const send = () => socket.write(request, () => void (++sent < REQUESTS && send()));
      send();
      await sleep(2000);
      expect(sent).toBeLessThan(REQUESTS / 2);
      await (await RespClient.open(server.port)).command("RPUSH", "jobs", "job");
      await until(() => replies.endsWith(`job\r\n${":0\r\n".repeat(REQUESTS)}`), "all replies");
      visitor.leave();
    },
  );
}
