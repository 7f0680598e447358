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
    const previousStep = this.#lastStep;
    if (previousStep === "nothing" && argv[0].length !== SENTINEL_LENGTH) return;
    this.#lastStep = "nothing";
    if (isKeyword(argv[0], "sentinel") && isKeyword(argv[1], "masters")) {
      this.#lastStep = "sentinel";
    } else if (
      isKeyword(argv[0], "info") && (previousStep === "sentinel" || previousStep === "info")
    ) {
      this.#lastStep = "info";
    } else if (
      isKeyword(argv[0], "cluster") && isKeyword(argv[1], "nodes") && previousStep === "info"
    ) {
      this.#lastStep = "cluster";
    }
  }
}

function isKeyword(argument: Bytes | undefined, name: string): boolean {
  return argument?.length === name.length && argument.toLowerCase() === name;
}
