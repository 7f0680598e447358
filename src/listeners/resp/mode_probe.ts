import type { Bytes } from "../../base/bytes.ts";

const SENTINEL_LENGTH = "sentinel".length;

/**
 * Recognizes a client that tries each mode in turn to detect the server's: SENTINEL MASTERS, INFO,
 * then CLUSTER NODES. It reads a successful CLUSTER NODES as "Redis Cluster" and then refuses
 * commands on several keys. Requests count even if an ACL denies them.
 */
export class ModeProbe {
  #lastStep: "nothing" | "sentinel" | "info" | "cluster" = "nothing";

  /** Whether the latest request is the CLUSTER NODES of such a sequence. */
  get isComplete(): boolean {
    return this.#lastStep === "cluster";
  }

  /** Call it with each request of the connection. */
  observe(argv: readonly Bytes[]): void {
    const last = this.#lastStep;
    if (last === "nothing" && argv[0].length !== SENTINEL_LENGTH) return;
    this.#lastStep = "nothing";
    if (is(argv[0], "sentinel") && is(argv[1], "masters")) this.#lastStep = "sentinel";
    else if (is(argv[0], "info") && (last === "sentinel" || last === "info")) {
      this.#lastStep = "info";
    } else if (is(argv[0], "cluster") && is(argv[1], "nodes") && last === "info") {
      this.#lastStep = "cluster";
    }
  }
}

function is(argument: Bytes | undefined, name: string): boolean {
  return argument?.length === name.length && argument.toLowerCase() === name;
}
