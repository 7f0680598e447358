import { createSocket, type Socket } from "node:dgram";
import { type AddressInfo, isIP } from "node:net";

/** The data of a record: an address, or the name and port of a service. */
export type DnsRecord = string | { readonly name: string; readonly port: number };

const TYPES = { a: 1, aaaa: 28, srv: 33 } as const;
const HEADER_BYTES = 12;
const NO_SUCH_NAME = 3;

/** A DNS server on this machine. It knows a few names, whose records may change at any time. */
export class DnsServer {
  readonly records = new Map<string, readonly DnsRecord[]>();
  queries = 0;
  readonly #socket: Socket;

  private constructor(socket: Socket) {
    this.#socket = socket;
    socket.on("message", (query, { port, address }) => {
      this.queries++;
      socket.send(this.#answer(query), port, address);
    });
  }

  static start(port = 0, host = "127.0.0.1"): Promise<DnsServer> {
    const socket = createSocket("udp4");
    return new Promise((resolve) => {
      socket.bind(port, host, () => resolve(new DnsServer(socket)));
    });
  }

  get address(): string {
    const { address, port } = this.#socket.address() as AddressInfo;
    return `${address}:${port}`;
  }

  stop(): void {
    this.#socket.close();
  }

  #answer(query: Buffer): Buffer {
    const labels: string[] = [];
    let at = HEADER_BYTES;
    for (; query[at] !== 0; at += query[at] + 1) {
      labels.push(query.toString("latin1", at + 1, at + 1 + query[at]));
    }
    const type = query.readUInt16BE(at + 1);
    const records = this.records.get(labels.join(".").toLowerCase());
    const answers = (records ?? []).flatMap((record) => encodeRecord(type, record) ?? []);
    const header = Buffer.alloc(HEADER_BYTES);
    query.copy(header, 0, 0, 2);
    header.writeUInt16BE(0x8580 | (records === undefined ? NO_SUCH_NAME : 0), 2);
    header.writeUInt16BE(1, 4);
    header.writeUInt16BE(answers.length, 6);
    return Buffer.concat([header, query.subarray(HEADER_BYTES, at + 5), ...answers]);
  }
}

function encodeRecord(type: number, record: DnsRecord): Buffer | undefined {
  if (type !== typeOf(record)) return undefined;
  const data = typeof record === "string" ? Buffer.from(addressBytes(record)) : service(record);
  const head = Buffer.alloc(HEADER_BYTES);
  head.writeUInt16BE(0xc000 | HEADER_BYTES, 0); // the name in the question
  head.writeUInt16BE(type, 2);
  head.writeUInt16BE(1, 4);
  head.writeUInt16BE(data.length, 10);
  return Buffer.concat([head, data]);
}

function typeOf(record: DnsRecord): number {
  if (typeof record !== "string") return TYPES.srv;
  return record.includes(":") ? TYPES.aaaa : TYPES.a;
}

function service({ name, port }: { readonly name: string; readonly port: number }): Buffer {
  const numbers = Buffer.alloc(6);
  numbers.writeUInt16BE(port, 4);
  const labels = name.split(".").flatMap((label) => [
    Buffer.of(label.length),
    Buffer.from(label, "latin1"),
  ]);
  return Buffer.concat([numbers, ...labels, Buffer.of(0)]);
}

/** The 4 or 16 bytes of an IP address. */
function addressBytes(address: string): Uint8Array {
  if (isIP(address) === 4) return Uint8Array.from(address.split("."), Number);
  // A URL writes the address in hexadecimal groups only.
  const groups = new URL(`http://[${address}]`).hostname.slice(1, -1);
  const [before, after] = groups.split("::").map((part) => part === "" ? [] : part.split(":"));
  const zeros = after === undefined ? 0 : 8 - before.length - after.length;
  const all = [...before, ...Array<string>(zeros).fill("0"), ...after ?? []];
  return Uint8Array.from(all.flatMap((group) => {
    const number = parseInt(group, 16);
    return [number >>> 8, number & 0xff];
  }));
}
