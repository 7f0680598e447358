import type { Bytes } from "../../base/bytes.ts";
import type { ChangeRecorder, TouchKind } from "../../storage/metadata/change_recorder.ts";

/** Called with each change of a key or database, while it is not idle. */
export interface TouchListener {
  /** Whether the listener needs no changes now. */
  readonly isIdle: boolean;
  /**
   * Whether the listener is part of the state: it is notified of all changes, even repeated ones.
   */
  readonly isReplicated?: boolean;
  touched(kind: TouchKind, db: number, key: Bytes): void;
}

/** Notifies listeners of data changes as they are made. Costs nothing without listeners. */
export class Touches {
  readonly #recorder: ChangeRecorder;
  readonly #listeners: TouchListener[] = [];
  #isSilent = false;

  constructor(recorder: ChangeRecorder) {
    this.#recorder = recorder;
  }

  add(listener: TouchListener): void {
    this.#listeners.push(listener);
    this.update();
  }

  /**
   * While set, only listeners of the state are notified of changes, as the others were notified
   * before.
   */
  set isSilent(isSilent: boolean) {
    this.#isSilent = isSilent;
    this.update();
  }

  /** A listener has become idle, or is no longer idle. */
  update(): void {
    const active = this.#listeners.filter((each) =>
      !each.isIdle && (!this.#isSilent || each.isReplicated === true)
    );
    this.#recorder.listener = active.length === 0 ? undefined : (kind, db, key) => {
      for (const each of active) each.touched(kind, db, key);
    };
  }
}
