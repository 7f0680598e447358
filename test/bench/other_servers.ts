import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { freePort, launch, scratchDirectory, type Server, until } from "../system/harness.ts";
import { RespClient } from "../system/resp_client.ts";

export type Side = Pick<Server, "port" | "pid" | "kill9">;

export interface KvrocksSetup {
  /** Its settings besides the cache. By default it syncs each write. */
  readonly settings?: readonly string[];
  readonly wrapper?: readonly string[];
  readonly env?: Readonly<Record<string, string>>;
}

export async function startKvrocks(
  program: string,
  cacheMb: number,
  { settings = ["rocksdb.write_options.sync yes"], wrapper = [], env = {} }: KvrocksSetup = {},
): Promise<Side> {
  const [directory, port] = [scratchDirectory(), await freePort()];
  const file = join(directory, "kvrocks.conf");
  const lines = [`dir ${directory}`, `port ${port}`, `rocksdb.block_cache_size ${cacheMb}`];
  writeFileSync(file, [...lines, ...settings, ""].join("\n"));
  const { server } = launch([...wrapper, program, "-c", file], "", env);
  // A probe that listens on the port could take it just when the server wants it.
  const connects = () =>
    RespClient.open(port).then((client) => (client.close(), true), () => false);
  await until(connects, `${program} to listen`);
  return { port, pid: server.pid, kill9: () => server.kill9() };
}
