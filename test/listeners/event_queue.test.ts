import { expect, test } from "bun:test";
import { EVENT_END, EventQueue } from "../../src/listeners/event_streams/event_queue.ts";
import { SharedMessages } from "../../src/server/memory/shared_messages.ts";

const EVENTS = Array.from({ length: 1000 }, (_, at) => ["data: ", `${1000 + at}`, EVENT_END]);
const TEXT = EVENTS.flat().join("");
const EVENT_CHARS = TEXT.length / EVENTS.length;

test("a queue keeps its order, and completes a partly sent event at any cut", () => {
  for (let cut = 0; cut <= TEXT.length; cut += 5) {
    const messages = new SharedMessages();
    const queue = new EventQueue(messages);
    for (const parts of EVENTS) parts.forEach((part) => queue.push(part));
    const sent = queue.take(cut);
    queue.dropUnsentEvents();
    queue.push("end");
    const whole = TEXT.slice(0, Math.ceil(cut / EVENT_CHARS) * EVENT_CHARS);
    expect(sent + queue.take(Infinity)).toBe(`${whole}end`);
    expect([queue.chars, messages.bytes]).toEqual([0, 0]);
  }
});
