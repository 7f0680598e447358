// The simulator observes a node by replacing methods of its parts, so that production code needs
// no hooks.

type Method = (...args: never[]) => unknown;

/** Replaces a method. `replacement` gets the original one, bound to its object, and the arguments. */
export function around<T extends Record<K, Method>, K extends keyof T>(
  target: T,
  name: K,
  replacement: (original: T[K], ...args: Parameters<T[K]>) => ReturnType<T[K]>,
): void {
  const original = target[name].bind(target) as T[K];
  target[name] = ((...args: Parameters<T[K]>) => replacement(original, ...args)) as Method as T[K];
}

/** Calls `observer` with the arguments before each call of a method. */
export function before<T extends Record<K, Method>, K extends keyof T>(
  target: T,
  name: K,
  observer: (...args: Parameters<T[K]>) => void,
): void {
  around(target, name, (original, ...args) => {
    observer(...args);
    return original(...args) as ReturnType<T[K]>;
  });
}
