import { type Bytes, shown } from "../bytes.ts";
import { askUser, reporting } from "../dialogs.tsx";
import { count, counted, duration } from "../format.ts";
import { useRead } from "../hooks.ts";
import { ActionsHeading, Pending } from "../parts.tsx";
import { fieldsOf, type Reply } from "../reply.ts";
import { type Argv, run, runAll } from "../server.ts";
import { commit, notify, readAgain } from "./commit.tsx";
import { type Condition, is, isNot } from "./edit.ts";
import type { ViewProps } from "./key_view.tsx";

const PENDING_SHOWN = 20;
/** The entries that one "Acknowledge all" or "Claim all" takes. */
const BATCH = 1000;
/** The tolerance for idle times, because a new leader's clock may be slightly behind. */
const IDLE_SLACK_MS = 1000;

type PendingEntry = readonly [id: Bytes, consumer: Bytes, idleMs: number, deliveries: number];

interface Group {
  readonly key: Bytes;
  readonly db: number;
  readonly name: Bytes;
  readonly pending: number;
  readonly lag: number | null;
  readonly consumers: readonly { name: Bytes; pending: number; idleMs: number }[];
  readonly oldest: readonly PendingEntry[];
}

type Action = (group: Group, entries: readonly PendingEntry[]) => Promise<void>;

/** The consumer groups of a stream, with their consumers and pending entries. */
export function Groups({ name, db, version }: ViewProps) {
  const { value = [], error, isReading } = useRead(() => groupsOf(name, db), [version]);
  return (
    <div aria-busy={isReading}>
      {error !== "" && <Pending error={error} />}
      {value.map((group) => <GroupView key={group.name} group={group} />)}
    </div>
  );
}

function GroupView({ group }: { readonly group: Group }) {
  const { name, consumers, pending, lag, oldest } = group;
  const forAll = async (consumer: Bytes, action: Action) => {
    const read = ["XPENDING", group.key, name, "-", "+", `${BATCH}`, consumer];
    const entries = await run(read, group.db) as PendingEntry[];
    if (entries.length > 0) return await action(group, entries);
    notify(`${shown(consumer)} has no pending entries any more`);
    readAgain();
  };
  const button = (label: string, act: () => Promise<void>) => (
    <button
      type="button"
      class="quiet writes"
      onClick={({ detail }) => detail < 2 && void reporting("Nothing was written", act)}
    >
      {label}
    </button>
  );
  return (
    <details class="group scroll" open={pending > 0}>
      <summary>
        Group <b>{shown(name)}</b>: {counted(consumers.length, "consumer")}, {count(pending)}{" "}
        pending, lag {lag === null ? "unknown" : count(lag)}
      </summary>
      <table class="stack">
        <thead>
          <tr>
            <th>Consumer</th>
            <th class="number">Pending</th>
            <th class="number">Idle</th>
            <ActionsHeading />
          </tr>
        </thead>
        <tbody>
          {consumers.map((consumer) => (
            <tr key={consumer.name}>
              <td data-label="Consumer" class="bytes">{shown(consumer.name)}</td>
              <td data-label="Pending" class="number">{count(consumer.pending)}</td>
              <td data-label="Idle" class="number">{duration(consumer.idleMs)}</td>
              <td class="row end">
                {consumer.pending > 0 && [
                  button("Claim all", () => forAll(consumer.name, claim)),
                  button("Acknowledge all", () => forAll(consumer.name, confirmAndAcknowledge)),
                ]}
              </td>
            </tr>
          ))}
        </tbody>
      </table>
      {oldest.length > 0 && (
        <table class="stack">
          <thead>
            <tr>
              <th>Pending entry</th>
              <th>Consumer</th>
              <th class="number">Idle</th>
              <th class="number">Deliveries</th>
              <ActionsHeading />
            </tr>
          </thead>
          <tbody>
            {oldest.map((entry) => (
              <tr key={entry[0]}>
                <td data-label="Pending entry">{entry[0]}</td>
                <td data-label="Consumer" class="bytes">{shown(entry[1])}</td>
                <td data-label="Idle" class="number">{duration(entry[2])}</td>
                <td data-label="Deliveries" class="number">{entry[3]}</td>
                <td class="row end">
                  {button("Claim", () => claim(group, [entry]))}
                  {button("Acknowledge", () => acknowledge(group, [entry]))}
                </td>
              </tr>
            ))}
          </tbody>
        </table>
      )}
      {pending > oldest.length && (
        <p class="dim">The oldest {oldest.length} of {count(pending)} pending entries.</p>
      )}
    </details>
  );
}

const CONFLICT =
  "An entry was acknowledged, claimed, delivered again or trimmed since it was read.";

/** The conditions that the entries still belong to their consumer, and were not redelivered. */
function stillPending({ key, name }: Group, entries: readonly PendingEntry[]): Condition[] {
  return entries.map(([id, consumer, idleMs, deliveries]) => {
    const idle = ["IDLE", `${Math.max(0, idleMs - IDLE_SLACK_MS)}`];
    return {
      ...is(["XPENDING", key, name, ...idle, id, id, "1", consumer], deliveries),
      path: [0, 3],
    };
  });
}

function entryRead({ key }: Group, [id]: PendingEntry): Argv {
  return ["XRANGE", key, id, id];
}

/** The conditions that the stream still has the entries. A trimmed entry remains pending. */
function stillStored(group: Group, entries: readonly PendingEntry[]): Condition[] {
  return entries.map((entry) => isNot(entryRead(group, entry), []));
}

function isEmpty(reply: Reply): boolean {
  return Array.isArray(reply) && reply.length === 0;
}

function entriesText(entries: readonly PendingEntry[]): string {
  return counted(entries.length, "entry", "entries");
}

function idleText(entries: readonly PendingEntry[]): string {
  const shortest = Math.min(...entries.map(([, , idleMs]) => idleMs));
  return `Pending at ${shown(entries[0][1])} for at least ${duration(shortest)}.`;
}

async function confirmAndAcknowledge(group: Group, entries: readonly PendingEntry[]) {
  const answer = await askUser({
    title: `Acknowledge ${entriesText(entries)}?`,
    text: `${idleText(entries)} Acknowledged entries count as processed: no consumer of the ` +
      "group receives them again.",
    confirm: "Acknowledge",
    isDangerous: true,
  });
  if (answer !== undefined) await acknowledge(group, entries);
}

async function acknowledge(group: Group, entries: readonly PendingEntry[]): Promise<void> {
  const { key, db, name } = group;
  await commit({
    key,
    done: `Acknowledged ${entriesText(entries)} of`,
    conditions: stillPending(group, entries),
    conflict: CONFLICT,
    writes: [["XACK", key, name, ...entries.map(([id]) => id)]],
    undo: {
      guards: entries.map(([id]) => ["XPENDING", key, name, id, id, "1"]),
      // XCLAIM cannot make an entry pending that was trimmed or deleted.
      saves: entries.map((entry) => entryRead(group, entry)),
      conditions: stillStored(group, entries),
      conflict: "An entry is pending again, or was trimmed or deleted from the stream.",
      writes: ({ saved }) =>
        saved.some(isEmpty) ? [] : entries.map(([id, consumer, idleMs, deliveries]) => [
          ...["XCLAIM", key, name, consumer, "0", id],
          ...["IDLE", `${idleMs}`, "RETRYCOUNT", `${deliveries}`, "FORCE", "JUSTID"],
        ]),
    },
  }, db);
}

/** Claims those of the pending entries that the stream still has. */
async function claim(group: Group, pending: readonly PendingEntry[]): Promise<void> {
  const { key, db, name, consumers } = group;
  const stored = await runAll(pending.map((entry) => entryRead(group, entry)), db);
  const entries = pending.filter((_, i) => !isEmpty(stored[i]));
  const trimmed = pending.filter((_, i) => isEmpty(stored[i]));
  const remark = trimmed.length === 0 ? "" : `The stream no longer has ${entriesText(trimmed)}. ` +
    "A trimmed or deleted entry can only be acknowledged. ";
  if (entries.length === 0) {
    return void await askUser({ title: "Nothing was written", text: remark });
  }
  const [active] = consumers.filter((each) => each.name !== entries[0][1])
    .sort((a, b) => a.idleMs - b.idleMs);
  const answer = await askUser({
    title: `Claim ${entriesText(entries)}`,
    text: `${remark}${idleText(entries)} The new owner receives claimed entries when it reads ` +
      "its pending entries (XREADGROUP with the ID 0).",
    confirm: "Claim",
    fields: [{ name: "owner", label: "New owner", value: active?.name, isBytes: true }],
  });
  if (answer === undefined) return;
  await commit({
    key,
    done: `Claimed ${entriesText(entries)} of`,
    conditions: [...stillPending(group, entries), ...stillStored(group, entries)],
    conflict: CONFLICT,
    writes: [["XCLAIM", key, name, answer.owner, "0", ...entries.map(([id]) => id), "JUSTID"]],
  }, db);
}

async function groupsOf(key: Bytes, db: number): Promise<Group[]> {
  const groups = (await run(["XINFO", "GROUPS", key], db) as Reply[]).map(fieldsOf);
  const names = groups.map((group) => String(group.get("name")));
  const details = await runAll(
    names.flatMap((name) => [
      ["XINFO", "CONSUMERS", key, name],
      ["XPENDING", key, name, "-", "+", `${PENDING_SHOWN}`],
    ]),
    db,
  );
  return groups.map((group, i) => ({
    key,
    db,
    name: names[i],
    pending: Number(group.get("pending")),
    lag: group.get("lag") as number | null,
    consumers: (details[2 * i] as Reply[]).map(fieldsOf).map((consumer) => ({
      name: String(consumer.get("name")),
      pending: Number(consumer.get("pending")),
      idleMs: Number(consumer.get("idle")),
    })).sort((a, b) => b.pending - a.pending),
    oldest: details[2 * i + 1] as PendingEntry[],
  }));
}
