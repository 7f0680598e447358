import type { Bytes } from "../../base/bytes.ts";
import { PUBLISH_BYTES_MAX } from "../../constants.ts";
import { err, PushReply, type Reply, SequenceReply } from "../../resp/reply.ts";
import { tenantOf } from "../../storage/databases.ts";
import type { Command } from "../command.ts";
import { ALL_KEYS, FIRST_KEY } from "../define.ts";
import {
  IN_TURN,
  localCommand,
  localContainer,
  type LocalRun,
  type LocalTraits,
} from "../define_local.ts";
import { globMatches } from "../glob.ts";
import { helpReply, unknownSubcommandOrArity } from "../help.ts";
import type { LocalContext } from "../local_context.ts";
import type { ChannelSpace, SubscriberCounts, SubscriptionView } from "./view.ts";

/**
 * SUBSCRIBE, PSUBSCRIBE, SSUBSCRIBE: replies with a message for each name once every node knows the
 * subscription.
 */
function subscribe(replyKind: Bytes, space: ChannelSpace): LocalRun {
  return ({ client, node }, argv) => {
    const subscription = node.pubsub.subscription(client);
    const reply = new SequenceReply(
      argv.slice(1).map((name) => {
        subscription.add(space, name);
        return new PushReply([replyKind, name, subscriptionCount(subscription, space)]);
      }),
    );
    const announced = subscription.whenAnnounced();
    return announced === undefined ? reply : announced.then(() => reply);
  };
}

/**
 * UNSUBSCRIBE, PUNSUBSCRIBE, SUNSUBSCRIBE: replies with a message for each name, or with one nil
 * message if there were none.
 */
function unsubscribe(kind: Bytes, space: ChannelSpace): LocalRun {
  return ({ client, node }, argv) => {
    const subscription = node.pubsub.subscription(client);
    const names = argv.length > 1 ? argv.slice(1) : subscription.names(space);
    const replies = names.map((name) => {
      subscription.remove(space, name);
      return new PushReply([kind, name, subscriptionCount(subscription, space)]);
    });
    if (replies.length > 0) return new SequenceReply(replies);
    return new SequenceReply([new PushReply([kind, null, subscriptionCount(subscription, space)])]);
  };
}

/** The subscription count in replies: channels and patterns together, or only shard channels. */
function subscriptionCount(subscription: SubscriptionView, space: ChannelSpace): number {
  return space === "shard"
    ? subscription.count("shard")
    : subscription.count("channel") + subscription.count("pattern");
}

const SUBSCRIPTION: LocalTraits = { allowedWhileSubscribed: true, noHttp: true };
const SHARD_SUBSCRIPTION: LocalTraits = { ...SUBSCRIPTION, keys: ALL_KEYS };
const PUBLICATION: LocalTraits = { ...IN_TURN, countsAsWrite: true };

const MESSAGE_TOO_LONG = err(`message exceeds the limit of ${PUBLISH_BYTES_MAX} bytes`);

/** PUBLISH channel message, and SPUBLISH shardchannel message */
function publish(space: "channel" | "shard"): LocalRun {
  return ({ client, node }, [, channel, message]) => {
    if (channel.length + message.length > PUBLISH_BYTES_MAX) return MESSAGE_TOO_LONG;
    if (space === "channel") node.shards.publish(tenantOf(client.db), channel, message);
    return node.pubsub.publish(space, channel, message, client);
  };
}

const NO_SUBSCRIBERS: SubscriberCounts = { names: () => [], nameCount: () => 0, count: () => 0 };

/**
 * The subscribers that a node reports. Cluster clients add up the replies of all nodes, so in a
 * sharded cluster each node reports only its own subscribers. Without shards, a plain client
 * expects the total from any node. A cluster client must then get the total from the master, and
 * nothing from the replicas. A replica recognizes a cluster client because that client has sent
 * READONLY.
 */
function reportedSubscribers({ client, node }: LocalContext): SubscriberCounts {
  if (node.shards.table.isSpread(tenantOf(client.db))) return node.pubsub.here;
  if (!client.isReadOnly) return node.pubsub;
  const { leader, nodeId } = node.cluster.status();
  return (leader || node.sentinel.lastLeader || nodeId) === nodeId ? node.pubsub : NO_SUBSCRIBERS;
}

/** PUBSUB CHANNELS [pattern]; PUBSUB SHARDCHANNELS [pattern] */
function channels(space: ChannelSpace): LocalRun {
  return (context, argv) => {
    if (argv.length > 3) return unknownSubcommandOrArity("pubsub", argv[1]);
    const names = [...reportedSubscribers(context).names(space)];
    return argv.length === 2 ? names : names.filter((each) => globMatches(argv[2], each));
  };
}

/** PUBSUB NUMSUB [channel …]; PUBSUB SHARDNUMSUB [channel …] */
function counts(space: ChannelSpace): LocalRun {
  return (context, argv) => {
    const subscribers = reportedSubscribers(context);
    return argv.slice(2).flatMap((name) => [name, subscribers.count(space, name)]);
  };
}

/** PUBSUB NUMPAT */
function patterns(context: LocalContext): Reply {
  return reportedSubscribers(context).nameCount("pattern");
}

const HELP_LINES = [
  "CHANNELS [<pattern>]",
  "    Return the currently active channels matching a <pattern> (default: '*').",
  "NUMPAT",
  "    Return number of subscriptions to patterns.",
  "NUMSUB [<channel> ...]",
  "    Return the number of subscribers for the specified channels, excluding",
  "    pattern subscriptions(default: no channels).",
  "SHARDCHANNELS [<pattern>]",
  "    Return the currently active shard level channels matching a <pattern> (default: '*').",
  "SHARDNUMSUB [<shardchannel> ...]",
  "    Return the number of subscribers for the specified shard level channel(s)",
];

/** The commands for Pub/Sub. */
export const pubsubCommands: readonly Command[] = [
  localCommand("subscribe", -2, subscribe("subscribe", "channel"), SUBSCRIPTION),
  localCommand("psubscribe", -2, subscribe("psubscribe", "pattern"), SUBSCRIPTION),
  localCommand("ssubscribe", -2, subscribe("ssubscribe", "shard"), SHARD_SUBSCRIPTION),
  localCommand("unsubscribe", -1, unsubscribe("unsubscribe", "channel"), SUBSCRIPTION),
  localCommand("punsubscribe", -1, unsubscribe("punsubscribe", "pattern"), SUBSCRIPTION),
  localCommand("sunsubscribe", -1, unsubscribe("sunsubscribe", "shard"), SHARD_SUBSCRIPTION),
  localCommand("publish", 3, publish("channel"), PUBLICATION),
  localCommand("spublish", 3, publish("shard"), { ...PUBLICATION, keys: FIRST_KEY }),
  localContainer("pubsub", [
    ["channels", -2, channels("channel"), IN_TURN],
    ["numsub", -2, counts("channel"), IN_TURN],
    ["numpat", 2, patterns, IN_TURN],
    ["shardchannels", -2, channels("shard"), IN_TURN],
    ["shardnumsub", -2, counts("shard"), IN_TURN],
    ["help", 2, () => helpReply("PUBSUB", HELP_LINES)],
  ]),
];
