/** `map` for any iterable, item by item. */
export function* mapped<T, R>(items: Iterable<T>, convert: (item: T) => R): Generator<R> {
  for (const item of items) yield convert(item);
}
