import type { Bytes } from "../../../base/bytes.ts";
import { MapReply, type Reply } from "../../../resp/reply.ts";
import { compareKeys } from "../query/execute.ts";
import { sorted } from "../sliced.ts";
import type { Task } from "../task.ts";
import type { Aggregator, Operand } from "./aggregator.ts";

const DEPTH_MAX = 32;

/** A path, and the number of documents at or below it. */
class FacetNode {
  readonly path: Bytes;
  readonly children = new Map<Bytes, FacetNode>();
  count = 0;
  /** The ordinal of the last counted document, which may have several values below the path. */
  counted = 0;

  constructor(path: Bytes) {
    this.path = path;
  }
}

/** `$facet`: counts the documents for the paths below one path. */
export function facet(operand: Operand): Aggregator {
  const { options, context } = operand.ofTypes(["FACET"]);
  const path = options.text("path") ?? options.missing("path");
  if (!path.startsWith("/")) throw options.invalid("path", "a path that begins with /");
  const base = path.replace(/\/$/, "");
  const depth = options.integer("depth", 1, DEPTH_MAX) ?? 1;
  const size = options.integer("size", 1) ?? 10;
  const countMin = options.integer("minDocCount", 0) ?? 1;
  const [by, direction] = operand.order(["count", "path"]);
  const compare = (a: FacetNode, b: FacetNode) =>
    direction * (by === "count" ? a.count - b.count : compareKeys(a.path, b.path)) ||
    compareKeys(a.path, b.path);

  function* replyOf(node: FacetNode, level: number): Task<Reply> {
    const all = yield* sorted([...node.children.values()], compare, context);
    const kept = all.filter(({ count }) => count >= countMin).slice(0, size);
    operand.returnBuckets(kept.length);
    const sum = (nodes: FacetNode[]) => nodes.reduce((total, { count }) => total + count, 0);
    const entries: [Bytes, Reply][] = level === 0
      ? [["path", path]]
      : [["path", node.path], ["docCount", node.count]];
    entries.push(["sumOtherDocCount", sum(all) - sum(kept)]);
    const children: Reply[] = [];
    for (const child of kept) children.push(yield* replyOf(child, level + 1));
    if (level === 0 || children.length > 0) entries.push(["children", children]);
    if (context.isOver(4)) yield;
    return new MapReply(entries);
  }

  return () => {
    const root = new FacetNode(base);
    let added = 0;
    return {
      *add(document) {
        added++;
        for (const value of operand.valuesOf(document) as readonly Bytes[]) {
          if (!value.startsWith(base + "/")) continue;
          let node = root;
          for (const name of value.slice(base.length + 1).split("/", depth)) {
            if (name === "") break;
            if (!node.children.has(name)) {
              operand.holdItems(1, node.path.length + name.length);
              node.children.set(name, new FacetNode(`${node.path}/${name}`));
            }
            node = node.children.get(name)!;
            if (node.counted !== added) node.count++;
            node.counted = added;
          }
          if (context.isOver(depth)) yield;
        }
      },
      reply: () => replyOf(root, 0),
    };
  };
}
