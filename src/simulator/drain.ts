/** Runs all promise callbacks that can run, before it returns. */
export type Drain = () => void;

/** Undefined if the runtime has no such call: `drainLater` is used then. */
export async function loadDrain(): Promise<Drain | undefined> {
  if (!("Bun" in globalThis)) return undefined;
  const { drainMicrotasks } = await import("bun:jsc");
  return drainMicrotasks;
}

/** Resolves when all promise callbacks that could run have run. */
export function drainLater(): Promise<void> {
  return new Promise((resolve) => {
    setImmediate(resolve);
  });
}
