import type { Buffer } from "node:buffer";
import {
  FrameInput,
  MAGIC,
  type Report,
  TO_NODE,
  TO_PROXY,
  writeFrame,
} from "../listeners/proxied/wire.ts";
import { type HostPort, joinAddress } from "../transport/address.ts";
import type { ProxyOutside } from "./outside.ts";
import type { StreamSocket } from "../sockets/types.ts";
import { PROXY_MOVE_MS } from "../constants.ts";

/** A connection without an answer is replaced after this time: TCP may retry only much later. */
const RECONNECT_MS = 2000;
/** Every this many probes ask for the members. */
const MEMBERS_EVERY = 20;
const REPORT_BYTES_MAX = 64 * 1024;
const ERROR_SIGN = "-".charCodeAt(0);

/** Asks one address whether its node can serve. */
export class Probe {
  readonly address: HostPort;
  /** The last answer, and when it came. Undefined without a connection. */
  report: Report | undefined;
  reportMs = 0;
  /** Since when the node has had its present standing. */
  standingMs = 0;
  /** Whether the node is in a long command, and answers nothing else. */
  isBusy = false;
  readonly #outside: ProxyOutside;
  readonly #onReport: (report: Report) => void;
  #socket: StreamSocket | undefined;
  /** For how long a probe has been unanswered, while this process ran; undefined: none is. */
  #silentMs: number | undefined;
  #count = 0;
  #failure: Pick<Report, "standing" | "reason"> = {
    standing: "down",
    reason: "it has not answered yet",
  };

  constructor(address: HostPort, outside: ProxyOutside, onReport: (report: Report) => void) {
    this.address = address;
    this.#outside = outside;
    this.#onReport = onReport;
  }

  get name(): string {
    return joinAddress(this.address.host, this.address.port);
  }

  get state(): Pick<Report, "standing" | "reason"> {
    if ((this.#silentMs ?? 0) >= PROXY_MOVE_MS) return { standing: "down", reason: "it is silent" };
    return this.report ?? this.#failure;
  }

  /** Opens another connection to the node. */
  connect(): StreamSocket {
    const socket = this.#outside.connect(this.address, this.report && this.#socket?.remoteAddress);
    socket.write(MAGIC, "latin1");
    return socket;
  }

  /** Call it at this interval. */
  tick(intervalMs: number): void {
    if (this.#silentMs !== undefined) {
      if ((this.#silentMs += intervalMs) >= RECONNECT_MS) this.close("it is silent");
      return;
    }
    this.#silentMs = 0;
    const socket = this.#socket ??= this.#open();
    writeFrame(
      socket,
      { type: TO_NODE.probe, flags: Number(this.#count++ % MEMBERS_EVERY === 0) },
      [],
    );
  }

  close(reason: string, standing: Report["standing"] = "down"): void {
    const socket = this.#socket;
    this.#socket = this.report = this.#silentMs = undefined;
    this.#count = 0;
    this.#failure = { standing, reason };
    socket?.destroy();
  }

  #open(): StreamSocket {
    const socket = this.connect();
    const frames = new FrameInput(REPORT_BYTES_MAX);
    const fail = (reason: string) => this.#socket === socket && this.close(reason);
    socket.on("error", (error) => fail(error.message));
    socket.on("close", () => fail("it has closed the connection"));
    socket.on("data", (chunk: Buffer) => {
      if (this.#socket !== socket) return;
      if (this.report === undefined && chunk[0] === ERROR_SIGN) return this.#refused(chunk);
      frames.push(chunk);
      while (frames.next()) {
        this.isBusy = frames.type === TO_PROXY.busy;
        if (this.isBusy) {
          this.#silentMs &&= 0;
          continue;
        }
        const report = frames.type === TO_PROXY.report ? reportOf(frames.payload) : undefined;
        if (report === undefined) return fail(NO_NODE);
        this.#answered(report);
      }
      if (frames.isTooLong) fail(NO_NODE);
    });
    return socket;
  }

  #refused(reply: Buffer): void {
    const [text] = reply.toString("latin1", 1, 200).split("\r");
    if (!/^(ERR unknown command|NOAUTH)/.test(text)) return this.close(text);
    this.close("it does not run Balsa 0.6.0 or later: upgrade all nodes", "unsupported");
  }

  #answered(report: Report): void {
    this.reportMs = this.#outside.clock.monotonicMs();
    if (report.standing !== this.state.standing) this.standingMs = this.reportMs;
    this.report = report;
    this.#silentMs = undefined;
    this.#onReport(report);
  }
}

const NO_NODE = "it is not the RESP port of a node";

function reportOf(payload: Buffer): Report | undefined {
  try {
    return JSON.parse(payload.toString()) ?? undefined;
  } catch {
    return undefined;
  }
}
