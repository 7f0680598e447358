// Runs an HttpServer on the runtime that starts this file. Prints its checks as JSON.
import process from "node:process";
import type { Buffer } from "node:buffer";
import { fromUint8Array } from "../../../src/base/bytes.ts";
import type { HttpRequest } from "../../../src/listeners/http/protocol/request_body.ts";
import { type BodyStream, HttpResponse } from "../../../src/listeners/http/protocol/response.ts";
import { HttpServer } from "../../../src/listeners/http/server.ts";
import { hostPort } from "../../../src/runtime/addresses.ts";
import { RUNTIME_NAME } from "../../../src/runtime/runtime.ts";

const HOST = "127.0.0.1";

async function main(): Promise<Record<string, unknown>> {
  const arrived = Promise.withResolvers<void>();
  const released = Promise.withResolvers<void>();
  const server = await HttpServer.listen({
    host: HOST,
    port: 0,
    answer: async (request) => {
      if (request.target === "/held") {
        arrived.resolve();
        await released.promise;
      }
      if (request.target === "/stream") return new HttpResponse(200, {}, endless());
      const body = fromUint8Array(await bodyOf(request));
      return new HttpResponse(201, { "X-Method": request.method }, body);
    },
  });
  const base = `http://${hostPort(HOST, server.port)}`;
  const checks: Record<string, unknown> = { runtime: RUNTIME_NAME };

  const bytes = Uint8Array.from({ length: 256 }, (_, i) => i);
  const echo = await fetch(`${base}/echo`, { method: "POST", body: bytes });
  checks.status = echo.status;
  checks.method = echo.headers.get("x-method");
  checks.binary = new Uint8Array(await echo.arrayBuffer()).every((byte, i) => byte === i);
  const answer = () => new HttpResponse(200, {}, "");
  checks.inUse = await HttpServer.listen({ host: HOST, port: server.port, answer })
    .then(() => "listens", (error) => `${error.name} ${error.code}`);

  const stream = await fetch(`${base}/stream`);
  const reader = stream.body!.getReader();
  checks.streamed = (await reader.read()).value!.length > 0;

  // A pending request is answered during the stop. A stream is closed after the grace period.
  const status = fetch(`${base}/held`).then((response) => response.status);
  await arrived.promise;
  // The grace period lasts until the answer has arrived.
  const stopped = server.stop(async () => void await status);
  await new Promise((resolve) => setTimeout(resolve, 50));
  released.resolve();
  checks.inFlight = await status;
  await stopped;
  checks.refusedAfterStop = await fetch(`${base}/echo`).then(() => false, () => true);
  await reader.cancel().catch(() => {});

  const second = await HttpServer.listen({ host: HOST, port: 0, answer });
  await (await fetch(`http://${hostPort(HOST, second.port)}/`)).text();
  await second.stop();
  checks.stopsWhenIdle = true;
  return checks;
}

function bodyOf({ body }: HttpRequest): Promise<Buffer> {
  const { promise, resolve } = Promise.withResolvers<Buffer>();
  const pieces: Buffer[] = [];
  body.receive({
    take: (piece) => pieces.push(piece),
    end: () => resolve(pieces[0]),
  });
  return promise;
}

function endless(): BodyStream {
  return {
    next: () => new Promise((resolve) => setTimeout(() => resolve("x".repeat(8)), 20)),
    cancel() {},
  };
}

console.log(JSON.stringify(await main()));
process.exit(0);
