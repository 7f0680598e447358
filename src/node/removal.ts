import type { Deadlines } from "../base/deadlines.ts";
import { type Removal, removedText } from "../server/admission/removal.ts";
import type { Loop } from "../server/loop.ts";
import { isInRoster } from "../storage/metadata/shard_state.ts";

export interface RemovalOptions {
  readonly loop: Loop;
  readonly deadlines: Deadlines;
  readonly isNodeRemoved: () => boolean;
  /** Ends the event streams of HTTP and refuses new ones; without a reason, accepts them again. */
  readonly refuseStreams: (reason: string | undefined) => void;
}

/** Sends waiting clients elsewhere, within a second after this node or its shard is removed. */
export function watchRemoval(options: RemovalOptions): void {
  const {
    loop: { server: { admission: { removalGate, gates } }, connections, shards: { table } },
  } = options;
  const removalNow = (): Removal | undefined => {
    if (options.isNodeRemoved()) return "node";
    return table.isSharded && !isInRoster(table.state, table.state.self) ? "shard" : undefined;
  };
  options.deadlines.add(() => {
    const removal = removalNow();
    if (removal !== removalGate.removal) options.refuseStreams(removal && removedText(removal));
    removalGate.removal = removal;
    gates.review();
    if (removal !== undefined) connections.closeListeners();
    return Infinity;
  });
}
