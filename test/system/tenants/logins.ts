import { expect } from "bun:test";
import { type Decoded, RespClient, textOf } from "../resp_client.ts";

/** Runs a line of words, with `more` words after it. Errors are returned as their text. */
export async function run(client: RespClient, line: string, ...more: string[]): Promise<Decoded> {
  const reply = await client.command(...line.split(" "), ...more);
  return Array.isArray(reply) ? reply.map(textOf) : textOf(reply);
}

/** Runs TENANT ADD or TENANT ROTATE, and returns the password. */
export async function issue(admin: RespClient, line: string): Promise<string> {
  const reply = await run(admin, `TENANT ${line}`);
  expect(reply).toBeArray();
  return (reply as string[])[3];
}

export async function login(port: number, password: string): Promise<RespClient> {
  const client = await RespClient.open(port);
  expect(await run(client, "AUTH", password)).toBe("OK");
  return client;
}

/** A pattern stands for a text that matches it. */
export async function expectReplies(client: RespClient, rows: [string, Decoded | RegExp][]) {
  for (const [line, reply] of rows) {
    const expected = reply instanceof RegExp ? expect.stringMatching(reply) : reply;
    expect([line, await run(client, line)]).toEqual([line, expected]);
  }
}

export function library(result: string): string {
  return `#!lua name=lib\nredis.register_function('f', function() return '${result}' end)`;
}
