import { MODELS, type State } from "../../src/checker/models.ts";
import { isRead, type Operation } from "../../src/checker/operation.ts";

/** Whether some order explains a short history of one key. Tries all orders, by the definition. */
export function isLinearizable(operations: readonly Operation[], start: State = null): boolean {
  const place = (rest: readonly Operation[], state: State): boolean => {
    if (rest.every(({ result }) => result === undefined)) return true;
    return rest.some((operation) => {
      // Another operation had ended before this one was called, so it must come first.
      const isTooEarly = rest.some((other) =>
        other.result !== undefined && other.end < operation.call
      );
      if (isTooEarly) return false;
      const step = MODELS[operation.model](state, operation);
      if (operation.result !== undefined && operation.result !== step.result) return false;
      return place(rest.filter((other) => other !== operation), step.state);
    });
  };
  return place(
    operations.filter(({ name, result }) => result !== undefined || !isRead(name)),
    start,
  );
}
