import { expect } from "bun:test";
import { Redis } from "@upstash/redis";
import type { TenantCredentials } from "../../../src/listeners/http/tenant_types.ts";
import { until } from "../harness.ts";
import { type Answer, ask, command, SseReader } from "../http_client.ts";

/** Sends requests to a node with one token. */
export class Caller {
  readonly port: number;
  readonly token: string;
  readonly headers: Readonly<Record<string, string>>;

  constructor(port: number, token: string, headers: Readonly<Record<string, string>> = {}) {
    this.port = port;
    this.token = token;
    this.headers = { Authorization: `Bearer ${token}`, ...headers };
  }

  with(headers: Readonly<Record<string, string>>): Caller {
    return new Caller(this.port, this.token, { ...this.headers, ...headers });
  }

  inDatabase(db: number): Caller {
    return this.with({ "Balsa-Database": `${db}` });
  }

  sdk(): Redis {
    return new Redis({ url: `http://127.0.0.1:${this.port}`, token: this.token, retry: false });
  }

  run(line: string): Promise<unknown> {
    return command(this.port, line.split(" "), this.headers);
  }

  fetch(line: string, body?: unknown): Promise<Response> {
    const [method, path] = line.split(" ");
    const init = { method, headers: this.headers, body: JSON.stringify(body) };
    return fetch(`http://127.0.0.1:${this.port}${path}`, init);
  }

  /** `line` is a method and a path. */
  ask(line: string, body?: unknown): Promise<Answer> {
    const [method, path] = line.split(" ");
    return ask(this.port, path, { method, headers: this.headers, body: JSON.stringify(body) });
  }

  async status(line: string, body?: unknown): Promise<number> {
    return (await this.ask(line, body)).status;
  }

  async stream(path: string): Promise<SseReader> {
    const reader = new SseReader(this.port, path, this.headers);
    await until(() => reader.status !== 0, "the head of a stream");
    return reader;
  }

  add(name: string, limits: object = {}): Promise<Caller> {
    return this.#issue("POST /tenants", { name, ...limits });
  }

  rotate(name: string, options?: object): Promise<Caller> {
    return this.#issue(`POST /tenants/${name}/rotate`, options);
  }

  async #issue(line: string, body?: object): Promise<Caller> {
    const { json } = await this.ask(line, body);
    expect(json).toHaveProperty("token");
    return new Caller(this.port, (json as TenantCredentials).token);
  }
}

/** Closes a stream once an event contains `last`, and returns the data of its events. */
export async function eventsUntil(reader: SseReader, last: string): Promise<string[]> {
  await until(() => reader.events.some(({ data }) => data.includes(last)), `an event ${last}`);
  reader.close();
  return reader.events.map(({ data }) => data);
}

/** Waits until the node ends a stream. */
export async function ended(reader: SseReader): Promise<void> {
  await until(() => reader.events.at(-1)?.type === "end", "the end of a stream");
  reader.close();
}
