// For the scripts of this folder. Their argument is the folder of `makeCertificates`.
import { readFileSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { setTimeout as sleep } from "node:timers/promises";
import { bind } from "../../../src/sockets/node.ts";
import { TlsServer } from "../../../src/sockets/tls.ts";
import type { StreamSocket, TlsMaterial } from "../../../src/sockets/types.ts";

export const LOOPBACK = {
  host: "127.0.0.1",
  port: 0,
  keepAliveMs: 30_000,
  allowHalfOpen: true,
  failed() {},
};
export const pathOf = (name: string) => join(process.argv[2], name);
export const pem = (name: string) => readFileSync(pathOf(`${name}.pem`));
export const filesOf = (name: string) => ({
  cert: pem(name),
  key: readFileSync(pathOf(`${name}.key`)),
});
export const closed = (socket: StreamSocket) =>
  new Promise<void>((resolve) => {
    socket.on("error", () => {});
    socket.on("close", resolve);
  });

/** Checks one claim, and prints its result. */
export async function claim(text: string, check: () => unknown): Promise<void> {
  try {
    await Promise.race([check(), sleep(150_000).then(() => Promise.reject("it does not end"))]);
    console.log(`ok ${text}`);
  } catch (error) {
    console.log(`failed: ${text}: ${error}`);
  }
}

export function end(): void {
  process.stdout.write("end\n", () => process.exit(0));
}

export async function until(holds: () => boolean): Promise<void> {
  while (!holds()) await sleep(5);
}

/** Listens with TLS. `refusals` collects the reasons of failed handshakes. */
export async function serveTls(
  files: Partial<TlsMaterial>,
  accept: (socket: StreamSocket) => void,
) {
  const material: TlsMaterial = { ...filesOf("of-ca"), authClients: "no", ...files };
  const refusals = new Set<string>();
  const server = new TlsServer(material, {
    ...LOOPBACK,
    begin: () => (socket) => {
      socket.on("error", () => {});
      accept(socket);
    },
    failed: (_socket, reason) => refusals.add(reason),
  });
  return { ...await bind(server.listener, LOOPBACK), server, material, refusals };
}
