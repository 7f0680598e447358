import type { SharedMessage, SharedMessages } from "../../server/memory/shared_messages.ts";

export const EVENT_END = "\n\n";

/** The unsent text of an event stream, in the account `messages`. */
export class EventQueue {
  chars = 0;
  readonly #messages: SharedMessages;
  /** The waiting events, long ones in three parts, are those from `#first` on. */
  #events: (SharedMessage | undefined)[] = [];
  #first = 0;
  /** The number of characters of the first one that are sent. */
  #at = 0;
  /** Whether only a part of an event is sent. */
  #isInEvent = false;

  constructor(messages: SharedMessages) {
    this.#messages = messages;
  }

  /** Adds whole events, or a part of one. */
  push(text: string): void {
    if (text === "") return;
    this.#events.push(this.#messages.hold(text));
    this.chars += text.length;
  }

  /** Removes all but the rest of a partly sent event. */
  keepBegun(): void {
    let end = this.#first;
    for (let isOpen = this.#isInEvent; isOpen; end++) {
      isOpen = !this.#events[end]!.text.endsWith(EVENT_END);
    }
    this.#removeFrom(end);
  }

  clear(): void {
    this.#removeFrom(this.#first);
    this.chars = this.#at = 0;
    this.#isInEvent = false;
  }

  #removeFrom(position: number): void {
    for (const event of this.#events.splice(position)) {
      this.chars -= event!.text.length;
      this.#messages.release(event!);
    }
  }

  /** Removes about this many characters of the oldest events. */
  take(chars: number): string {
    let text = "";
    while (text.length < chars && this.#first < this.#events.length) {
      const event = this.#events[this.#first]!;
      let end = Math.min(event.text.length, this.#at + chars - text.length);
      // A surrogate pair stays together.
      if (event.text.codePointAt(end - 1)! > 0xffff) end++;
      text += event.text.slice(this.#at, end);
      this.#at = end % event.text.length;
      this.#isInEvent = this.#at > 0 || !event.text.endsWith(EVENT_END);
      if (this.#at > 0) break;
      this.#events[this.#first++] = undefined;
      this.#messages.release(event);
    }
    this.chars -= text.length;
    if (this.#first * 2 >= this.#events.length) {
      this.#events = this.#events.slice(this.#first);
      this.#first = 0;
    }
    return text;
  }
}
