import { writeFileSync } from "node:fs";
import { join } from "node:path";
import {
  freePort,
  isFree,
  launch,
  scratchDirectory,
  type Server,
  until,
} from "../system/harness.ts";

export type Side = Pick<Server, "port" | "kill9">;

/** Starts Kvrocks with synced writes. */
export async function startKvrocks(program: string, cacheMb: number): Promise<Side> {
  const [directory, port] = [scratchDirectory(), await freePort()];
  const file = join(directory, "kvrocks.conf");
  const settings = [
    `dir ${directory}`,
    `port ${port}`,
    `rocksdb.block_cache_size ${cacheMb}`,
    "rocksdb.write_options.sync yes",
  ];
  writeFileSync(file, settings.join("\n") + "\n");
  return await start([program, "-c", file], port);
}

/** Starts another executable of Balsa. */
export async function startOther(program: string, args: readonly string[]): Promise<Side> {
  const port = await freePort();
  const ports = ["--port", port, "--peer-port", await freePort(), "--http-port", 0].map(String);
  const data = join(scratchDirectory(), "data");
  return await start([program, "serve", "--data", data, ...ports, ...args], port);
}

async function start(words: readonly string[], port: number): Promise<Side> {
  const { server } = launch(words, "", {});
  await until(async () => !await isFree(port), `${words[0]} to listen`);
  return { port, kill9: () => server.kill9() };
}
