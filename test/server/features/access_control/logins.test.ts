import { expect, test } from "bun:test";
import { SYSTEM_CLOCK } from "../../../../src/base/clock.ts";
import type { RunnableCommand } from "../../../../src/commands/command.ts";
import { resolve } from "../../../../src/commands/table.ts";
import { UNREACHABLE_MS } from "../../../../src/base/failure_detectors.ts";
import { InnerSession } from "../../../../src/server/clients/inner_session.ts";
import { Logins } from "../../../../src/server/features/access_control/logins.ts";
import { Wait } from "../../../../src/server/clients/wait_queue.ts";
import { requestOf } from "../../../../src/server/clients/request.ts";
import type { ClientConnection } from "../../../../src/server/clients/session.ts";

test.each([[UNREACHABLE_MS, true, false], [UNREACHABLE_MS, false, true], [1, true, true]])(
  "a write has waited %d ms for its login; its client has left: %p; it runs: %p",
  async (waitMs, hasEnded, runs) => {
    let [nowMs, isResumed] = [0, false];
    const caughtUp = Promise.withResolvers<void>();
    const logins = new Logins({
      clock: { ...SYSTEM_CLOCK, monotonicMs: () => nowMs },
      runStep: (command, argv) =>
        caughtUp.promise.then(() => command.run(undefined as never, argv)),
      rulesChanged() {},
      hasLease: () => false,
      promisesToRead: () => false,
      resume: () => isResumed = true,
    });
    const connection = { hasEnded } as ClientConnection;
    const session = Object.defineProperty(new InnerSession(() => true, 0, 0), "connection", {
      value: connection,
    });
    const argv = ["SET", "a", "1"];
    logins.add(session, true, () => true);
    expect(logins.check(requestOf(session, resolve(argv) as RunnableCommand, argv))).toBeInstanceOf(
      Wait,
    );
    const overHttp = logins.catchUp(connection);
    nowMs += waitMs;
    caughtUp.resolve();
    expect([await overHttp === undefined, isResumed, !session.closed]).toEqual([runs, runs, runs]);
  },
);
