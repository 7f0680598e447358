import { type Bytes, utf8Decode } from "../../../base/bytes.ts";
import type { Logger } from "../../../base/log.ts";
import type { CallOutlet, ScriptOutlets } from "../../../commands/scripting/surroundings.ts";
import type { ClientNotifications } from "./notifications.ts";

const LOG_TEXT_MAX = 1024;

/** Receives the side effects that scripts have on this node. */
export class Outlets implements ScriptOutlets {
  readonly #notifications: ClientNotifications;
  readonly #logger: Logger;
  readonly calls: CallOutlet;
  readonly runLocal: ScriptOutlets["runLocal"];
  readonly askedForCount: ScriptOutlets["askedForCount"];

  constructor(
    notifications: ClientNotifications,
    logger: Logger,
    others: Required<Pick<ScriptOutlets, "calls" | "runLocal" | "askedForCount">>,
  ) {
    this.calls = others.calls;
    this.runLocal = others.runLocal;
    this.askedForCount = others.askedForCount;
    this.#notifications = notifications;
    this.#logger = logger;
  }

  publish(...message: Parameters<ScriptOutlets["publish"]>): void {
    this.#notifications.publish(...message);
  }

  log(level: number, text: Bytes): void {
    if (this.#notifications.replay.isActive) return;
    const fields = { text: utf8Decode(text.slice(0, LOG_TEXT_MAX)) };
    if (level >= 3) this.#logger.warn("script log", fields);
    else if (level === 2) this.#logger.info("script log", fields);
    else this.#logger.debug("script log", fields);
  }
}
