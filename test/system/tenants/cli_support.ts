import { expect } from "bun:test";
import { type Ended, runBalsa } from "../../cli/run_balsa.ts";
import { type Decoded, RespClient, textOf } from "../resp_client.ts";

export const ADMIN = "admin-secret";
export const PROTECTED = ["--password", ADMIN];
export const LIBRARY = "#!lua name=lib\nredis.register_function('f', function() return 7 end)";

interface Node {
  readonly port: number;
}

/** Runs `balsa` against a node. The words of `line` have no blanks. */
export function balsa({ port }: Node, line: string, password = ADMIN): Promise<Ended> {
  return runBalsa([...line.split(" "), "-p", String(port), ...password ? ["-a", password] : []]);
}

export async function succeeds(running: Promise<Ended>): Promise<Ended> {
  const ended = await running;
  expect(ended.code, ended.stdout + ended.stderr).toBe(0);
  return ended;
}

export async function fails(running: Promise<Ended>, text: string, code = 1): Promise<void> {
  expect(await running).toMatchObject({ code, stderr: expect.stringContaining(text) });
}

/** Runs `balsa tenant add` or `rotate`, and returns the password. */
export async function issue(node: Node, line: string): Promise<string> {
  return JSON.parse((await succeeds(balsa(node, `tenant ${line} --json`))).stdout).password;
}

/** The replies to commands on a new connection, with errors as text. */
export async function send(
  { port }: Node,
  password: string,
  ...commands: (string | string[])[]
): Promise<Decoded[]> {
  const client = await RespClient.open(port);
  try {
    await client.command("AUTH", password);
    const requests = commands.map((each) => typeof each === "string" ? each.split(" ") : each);
    return (await client.pipeline(requests)).map(textOf);
  } finally {
    client.close();
  }
}

export async function tenantNames(node: Node): Promise<string[]> {
  const [tenants] = await send(node, ADMIN, "TENANT LIST");
  return (tenants as string[][]).map(([, name]) => name);
}

export function mset(count: number, prefix = "k"): string[] {
  return ["MSET", ...Array.from({ length: count }, (_, n) => [prefix + n, "v"]).flat()];
}
