import { Prng } from "../../src/base/prng.ts";

/** Seeded choices. Each topic has its own sequence, so that none depends on the timing of another. */
export class Dice extends Prng {
  constructor(seed: number, topic: string) {
    super(Bun.hash.murmur32v3(`${seed} ${topic}`));
  }

  shuffled<T>(items: readonly T[]): T[] {
    const left = [...items];
    return items.map(() => left.splice(this.below(left.length), 1)[0]);
  }

  /** Yields each item once, then all again in another order. */
  *deck<T>(items: readonly T[]): Generator<T, undefined> {
    while (items.length > 0) yield* this.shuffled(items);
  }
}
