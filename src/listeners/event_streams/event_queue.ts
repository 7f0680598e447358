import type { SharedMessage, SharedMessages } from "../../server/memory/shared_messages.ts";

export const EVENT_END = "\n\n";

/**
 * The number of events in one block of a queue. With one growing array per queue instead, all
 * subscribers would copy their whole queue at the same event.
 */
const BLOCK_EVENTS = 512;

/** The unsent text of an event stream, charged to the memory account `messages`. */
export class EventQueue {
  chars = 0;
  /** The characters that `take` has returned so far. */
  takenChars = 0;
  readonly #messages: SharedMessages;
  /** The waiting events. A long one is three items: head, payload and end. No block is empty. */
  readonly #blocks: SharedMessage[][] = [];
  /** The number of characters of the first event that have been sent. */
  #firstEventOffset = 0;
  /** Whether only a part of an event is sent. */
  #isInEvent = false;

  constructor(messages: SharedMessages) {
    this.#messages = messages;
  }

  /** Adds whole events, or a part of one. */
  push(text: string): void {
    if (text === "") return;
    const event = this.#messages.hold(text);
    const last = this.#blocks.at(-1);
    if (last === undefined || last.length === BLOCK_EVENTS) this.#blocks.push([event]);
    else last.push(event);
    this.chars += text.length;
  }

  /** Removes all but the rest of a partly sent event. */
  dropUnsentEvents(): void {
    const kept: SharedMessage[] = [];
    let isInPartialEvent = this.#isInEvent;
    for (const block of this.#blocks.splice(0)) {
      for (const event of block) {
        if (isInPartialEvent) {
          kept.push(event);
          isInPartialEvent = !event.text.endsWith(EVENT_END);
        } else {
          this.chars -= event.text.length;
          this.#messages.release(event);
        }
      }
    }
    if (kept.length > 0) this.#blocks.push(kept);
  }

  clear(): void {
    this.#isInEvent = false;
    this.dropUnsentEvents();
    this.chars = this.#firstEventOffset = 0;
  }

  /** Removes about this many characters of the oldest events. */
  take(chars: number): string {
    let text = "";
    while (text.length < chars && this.#blocks.length > 0) {
      const block = this.#blocks[0];
      const event = block[0];
      let end = Math.min(event.text.length, this.#firstEventOffset + chars - text.length);
      // A surrogate pair stays together.
      if (event.text.codePointAt(end - 1)! > 0xffff) end++;
      text += event.text.slice(this.#firstEventOffset, end);
      const hasRest = end < event.text.length;
      this.#firstEventOffset = hasRest ? end : 0;
      this.#isInEvent = hasRest || !event.text.endsWith(EVENT_END);
      if (hasRest) break;
      block.shift();
      if (block.length === 0) this.#blocks.shift();
      this.#messages.release(event);
    }
    this.chars -= text.length;
    this.takenChars += text.length;
    return text;
  }
}
