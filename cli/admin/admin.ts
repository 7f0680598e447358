import { setTimeout as sleep } from "node:timers/promises";
import { utf8Encode } from "../../src/base/bytes.ts";
import type { ClusterStatus, MemberView } from "../../src/commands/server/cluster_view.ts";
import { TWO_VOTERS } from "../../src/node/health/problems.ts";
import { ADMIN_FLAGS, CONNECTION_HELP, REMOVE_FLAGS } from "./flags.ts";
import {
  AnswerError,
  ClusterClient,
  isNodeError,
  nodeAddress,
  reportFailure,
} from "./cluster_client.ts";
import { parseAddress } from "../peer_address.ts";
import { UsageError } from "../usage_error.ts";
import { parseClientCommandLine } from "../client_command_line.ts";

const CHANGE_TIMEOUT_MS = 10_000;
const POLL_MS = 50;

/** The result of a task: fields for --json, lines for the terminal. */
interface Outcome {
  readonly fields: Readonly<Record<string, string | number>>;
  readonly lines: readonly string[];
}

/** A management task for a cluster. */
interface Task {
  /** The one argument, as in the usage line: in brackets if it is optional, "" for none. */
  readonly operand: string;
  readonly help: readonly string[];
  /** By default, ADMIN_FLAGS. */
  readonly flags?: typeof REMOVE_FLAGS;
  readonly run: (
    client: ClusterClient,
    operands: readonly string[],
    force: boolean,
  ) => Promise<Outcome>;
}

export type TaskName = "add" | "remove" | "transfer" | "snapshot" | "clear" | "resume";

const TASKS: Readonly<Record<TaskName, Task>> = {
  add: {
    operand: "HOST:PEERPORT",
    help: [
      "Adds a node as a learner, by its peer address. It is promoted to voter automatically",
      "once it has caught up. A node that is started with --join needs no balsa add.",
    ],
    run: add,
  },
  remove: {
    operand: "NODE",
    help: [
      "Removes a member, named by its id or by its peer address. Its data stay on its disk.",
      "It is refused if a majority of the remaining voters cannot be reached.",
    ],
    flags: REMOVE_FLAGS,
    run: remove,
  },
  transfer: {
    operand: "[NODE]",
    help: [
      "Transfers leadership to a voter, given by its ID or peer address. The default is the voter",
      "with the most up-to-date log.",
    ],
    run: transfer,
  },
  snapshot: {
    operand: "",
    help: ["Takes a snapshot on the connected node, and compacts its log."],
    run: snapshot,
  },
  clear: {
    operand: "",
    help: [
      "Clears the problems writes_lost and writes_possibly_lost of the connected node's shard. It",
      "deletes no files, and brings no writes back.",
    ],
    run: clear,
  },
  resume: {
    operand: "",
    help: [
      "Lets a cluster that has stopped as a second cluster serve again. It never stops for the same",
      "cluster again, and does not stop that one: shut the other down unless both are to serve.",
    ],
    run: resume,
  },
};

/** Runs one of the tasks, as `balsa NAME`. Returns the exit code. */
export async function admin(name: TaskName, args: readonly string[]): Promise<number> {
  const task = TASKS[name];
  const usage = `balsa ${name} [FLAGS] ${task.operand}`.trimEnd();
  const { settings, positionals } = await parseClientCommandLine(task.flags ?? ADMIN_FLAGS, {
    args,
    mixed: true,
    helpText: `Usage: ${usage}\n\n${task.help.join("\n")}`,
    helpFooter: CONNECTION_HELP,
  });
  const operandsMax = task.operand === "" ? 0 : 1;
  const operandsMin = task.operand.startsWith("[") ? 0 : operandsMax;
  if (positionals.length < operandsMin || positionals.length > operandsMax) {
    throw new UsageError(`usage: ${usage}`);
  }
  let client: ClusterClient | undefined;
  try {
    client = await ClusterClient.connect(nodeAddress(settings));
    const force = "force" in settings && settings.force === true;
    const { fields, lines } = await task.run(client, positionals, force);
    if (settings.json) console.log(JSON.stringify({ ok: true, ...fields }));
    else for (const line of lines) console.log(line);
    return 0;
  } catch (error) {
    if (!isNodeError(error)) throw error;
    return reportFailure(error.message, settings);
  } finally {
    client?.close();
  }
}

async function add(client: ClusterClient, [address]: readonly string[]): Promise<Outcome> {
  if (parseAddress(address) === undefined) {
    throw new UsageError(`${JSON.stringify(address)} is not a HOST:PEERPORT`);
  }
  // With the ID 0, the leader chooses one.
  const reply = await client.call("RAFT.NODE", "ADD", "0", utf8Encode(address));
  const id = Array.isArray(reply) ? Number(reply[0]) : 0;
  const { members } = await awaitStatus(
    client,
    (status) => status.members.some((each) => each.id === id),
  );
  const others = members.filter((member) => member.id !== id).map((member) => member.address);
  return {
    fields: { id },
    lines: [
      `node ${id} at ${address} was added as a learner`,
      `start it with: balsa serve --join ${others.join(",")} (and its other flags)`,
    ],
  };
}

async function remove(
  client: ClusterClient,
  [operand]: readonly string[],
  force: boolean,
): Promise<Outcome> {
  const member = await findMember(client, operand);
  await client.call("RAFT.NODE", "REMOVE", `${member.id}`, ...(force ? ["FORCE"] : []));
  const lines = [`node ${member.id} at ${member.address} is removed`];
  // A node may never learn of its own removal.
  const { members } = await awaitStatus(
    client,
    (status) => status.nodeId === member.id || status.members.every(({ id }) => id !== member.id),
  );
  if (members.filter(({ id, role }) => id !== member.id && role === "voter").length === 2) {
    lines.push(`warning: ${TWO_VOTERS}`);
  }
  return { fields: { id: member.id }, lines };
}

async function transfer(client: ClusterClient, [operand]: readonly string[]): Promise<Outcome> {
  const target = operand === undefined ? undefined : await findMember(client, operand);
  const statusBefore = await client.status();
  await client.call("RAFT.TRANSFER_LEADER", ...(target === undefined ? [] : [`${target.id}`]));
  const { leader, term } = await awaitStatus(
    client,
    ({ leader, term }) => leader !== 0 && (leader === target?.id || term > statusBefore.term),
  );
  return { fields: { leader, term }, lines: [`node ${leader} leads, term ${term}`] };
}

async function snapshot(client: ClusterClient): Promise<Outcome> {
  const index = Number(await client.call("RAFT.SNAPSHOT"));
  const { snapshotIndex: compacted } = await client.status();
  const lines = [`snapshot taken at index ${index}`];
  if (compacted < index) {
    lines.push(`the log is kept after index ${compacted}, for the backup or another member`);
  }
  return { fields: { index, compacted }, lines };
}

async function clear(client: ClusterClient): Promise<Outcome> {
  const cleared = Number(await client.call("RAFT.CLUSTER", "CLEAR"));
  await awaitStatus(
    client,
    ({ problems = [] }) => !problems.some(({ code }) => /^writes_(possibly_)?lost$/.test(code)),
  );
  return { fields: { cleared }, lines: [`reports of lost writes cleared: ${cleared}`] };
}

async function resume(client: ClusterClient): Promise<Outcome> {
  const other = String(await client.call("RAFT.CLUSTER", "RESUME"));
  await awaitStatus(
    client,
    ({ problems = [] }) => !problems.some(({ code }) => code === "cluster_stopped"),
  );
  return {
    fields: { other },
    lines: [`this cluster serves again, regardless of cluster ${other}`],
  };
}

/** Polls the status until it shows a change, because a follower applies it after the leader. */
async function awaitStatus(
  client: ClusterClient,
  isChanged: (status: ClusterStatus) => boolean,
): Promise<ClusterStatus> {
  for (const endMs = performance.now() + CHANGE_TIMEOUT_MS;; await sleep(POLL_MS)) {
    const status = await client.status();
    if (isChanged(status)) return status;
    if (performance.now() > endMs) {
      throw new AnswerError(
        "UNKNOWN The change was accepted, but this node does not show it: see balsa status",
      );
    }
  }
}

/** Finds a member by ID or by address. */
async function findMember(client: ClusterClient, operand: string): Promise<MemberView> {
  const { members } = await client.status();
  const found = members.find(({ id, address }) => `${id}` === operand || address === operand);
  if (found !== undefined) return found;
  const memberList = members.map(({ id, address }) => `${id} (${address})`).join(", ");
  throw new AnswerError(
    `ERR no member has the ID or address ${JSON.stringify(operand)}. Members: ${memberList}`,
  );
}
