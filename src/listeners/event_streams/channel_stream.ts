import { type Bytes, countChars, isAscii, utf8Decode } from "../../base/bytes.ts";
import type { PushReply } from "../../resp/reply.ts";
import { MovedSubscriber } from "../../server/features/pubsub/moved_subscriber.ts";
import { PlacedPush } from "../../server/features/pubsub/places.ts";
import type { StreamMove } from "../http/types.ts";
import type { TenantHome } from "./tenant_home.ts";
import type { PubSub, Subscription } from "../../server/features/pubsub/pubsub.ts";
import { LineStream, type LineStreamOptions } from "./line_stream.ts";
import type { SharedMessages } from "../../server/memory/shared_messages.ts";

const MISSED = "messages may have been lost";
const TOO_LARGE = "a message is too large for the free memory of this node";

/** From this payload size on, free memory is checked before the payload is converted. */
const CHECKED_BYTES_MIN = 256 * 1024;
/** The memory that the conversion of a payload needs, as a multiple of the payload's size. */
const CONVERSION_FACTOR = 10;
/** The additional memory for each line, and for each item that is parsed as JSON. */
const ITEM_BYTES = 100;

/** The temporary memory for formatting any line, mostly from a failed `JSON.parse`. */
const LINE_BYTES = 1024;

/** The arguments of `sendLine`: the payload, and the text before it, as in `message,CHANNEL,`. */
type Line = readonly [data: string, head: string];

/** The line of each message, which all its subscribers share; null if it is too large. */
const LINE_CACHE = new WeakMap<PushReply, Line | null>();

export interface ChannelStreamOptions extends LineStreamOptions {
  /** Selects the channels to omit. */
  readonly hides?: (channel: Bytes) => boolean;
  readonly move?: StreamMove;
  readonly home?: TenantHome;
}

/**
 * Streams the messages of channels or patterns, each in one line as `@upstash/redis` expects it:
 * `data: message,CHANNEL,PAYLOAD`.
 */
export function channelStream(
  pubsub: PubSub,
  space: "channel" | "pattern",
  names: readonly Bytes[],
  options: ChannelStreamOptions,
): LineStream {
  return new LineStream(options, (stream) => {
    const { move, home } = options;
    const sendCursor = () => stream.sendCursor();
    const cursor = move?.cursor;
    const receive = (message: PushReply) => {
      if (options.hides?.(/* channel */ message.items.at(-2) as Bytes)) return;
      // The tenant's new home has forwarded this message, and delivers it to the subscriber itself.
      if (move !== undefined && home?.isLeft && !(message instanceof PlacedPush)) return;
      const formatted = messageLine(message, options.messages);
      if (formatted !== null) stream.sendLine(...formatted);
      else if (!stream.isOver) stream.drop(TOO_LARGE);
    };
    const missed = () => stream.isOver || stream.drop(MISSED);
    const subscription: Subscription = pubsub.open({
      receive: (message) => moved === undefined ? receive(message) : moved.receive(message),
      missed,
      onCursor: move && sendCursor,
      hasMoved: cursor !== undefined,
    });
    const moved = cursor && new MovedSubscriber({
      subscription,
      cursor,
      isHandedOver: false,
      receive,
      missed,
      onResumed: sendCursor,
    });
    if (move !== undefined) {
      stream.cursor = () => subscription.isNew ? undefined : (moved ?? subscription).delivered;
    }
    for (const name of names) subscription.add(space, name);
    const kind = space === "channel" ? "subscribe" : "psubscribe";
    const confirm = () => {
      if (stream.isOver) return;
      // The client of a moved stream has its confirmations already.
      const resumed = moved?.takeOver(cursor!);
      if (resumed === undefined) {
        names.forEach((name, at) => stream.sendLine(`${kind},${nameText(name)},${at + 1}`));
      }
      subscription.confirmed();
      home?.onLeft(async (departure) => {
        await resumed;
        await home.whenMessagesArrived();
        stream.leave(move?.leaveFor && departure);
      });
    };
    const announced = subscription.whenAnnounced();
    if (announced === undefined) confirm();
    else announced.then(confirm);
    return () => {
      subscription.close();
      home?.close();
    };
  }, (reason) => errorEvent(names, reason));
}

/**
 * The event before the end of a subscription. `@upstash/redis` ignores event types and the end of
 * a stream. It dispatches on the first word of the data, so the error is sent as data too.
 */
export function errorEvent(names: readonly Bytes[], reason: string): string {
  return `event: error\ndata: error,${nameText(names[0])},${reason}\n\n`;
}

function messageLine(message: PushReply, messages: SharedMessages): Line | null {
  const cached = LINE_CACHE.get(message);
  if (cached !== undefined) return cached;
  const [kind, ...names] = message.items as readonly Bytes[];
  const payload = names.pop() as Bytes;
  const isPattern = kind === "pmessage";
  const channel = names.at(-1)!;
  const bytes = conversionBytes(payload, isPattern) +
    conversionBytes(channel, /* isParsed */ false);
  // Every line is announced to the memory budget, but only a large conversion is refused.
  const fits = messages.onAllocate(LINE_BYTES + bytes) || bytes === 0;
  const formatted: Line | null = !fits ? null : [
    payloadText(payload, isPattern),
    [kind, ...names.map(nameText), ""].join(","),
  ];
  LINE_CACHE.set(message, formatted);
  return formatted;
}

/** The memory needed to convert a large text into part of a line; 0 for other texts. */
function conversionBytes(text: Bytes, isParsed: boolean): number {
  if (text.length < CHECKED_BYTES_MIN) return 0;
  const bytes = CONVERSION_FACTOR * text.length;
  if (isParsed || /[\r\n]/.test(text)) return bytes + ITEM_BYTES * countChars(text, "[{,\r\n");
  return isAscii(text) ? 0 : bytes;
}

/** Formats a name for use within a line. */
function nameText(name: Bytes): string {
  return utf8Decode(name).replace(/[\r\n]/g, " ");
}

/**
 * Formats a payload: unchanged if it is a single line, else as a JSON string. The SDK parses the
 * payloads of patterns as JSON, so for patterns other text becomes a JSON string too.
 */
function payloadText(payload: Bytes, isPattern: boolean): string {
  const text = utf8Decode(payload);
  if (/[\r\n]/.test(text)) return isJson(text) ? oneLine(text) : JSON.stringify(text);
  return !isPattern || isJson(text) ? text : JSON.stringify(text);
}

/** Replaces line breaks, which JSON only has between tokens. */
function oneLine(json: string): string {
  return json.replace(/[\r\n]+/g, " ");
}

function isJson(text: string): boolean {
  if (!/^\s*([-\d"[{]|true|false|null)/.test(text)) return false;
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}
