import { useEffect } from "preact/hooks";
import type { Argv, EditRequest } from "../../src/listeners/console/api_types.ts";
import { type Bytes, shown } from "../bytes.ts";
import { askUser } from "../dialogs.tsx";
import { escaped, plainText } from "../escapes.ts";
import { messageOf } from "../hooks.ts";
import { Copyable } from "../parts.tsx";
import { type Reply, ReplyError, Status } from "../reply.ts";
import { call, OfflineError } from "../server.ts";
import { Shared, useShared } from "../shared.ts";
import { type Edit, is } from "./edit.ts";

const UNDO_MS = 60_000;
const CHANGED = "A client has changed the key since this page read it.";
const CHANGED_SINCE = "The key has changed or expired since your edit.";

/** Incremented when the console has changed keys, or has found them changed. */
export const keysVersion = new Shared(0);

/** A message about the last change, with the function that undoes the change. */
interface Notice {
  readonly text: string;
  readonly untilMs: number;
  readonly undo?: () => Promise<void>;
}

const notice = new Shared<Notice | undefined>(undefined);
const isWriting = new Shared(false);

export function readAgain(): void {
  keysVersion.set(keysVersion.value + 1);
}

/** Shows a message that needs no answer. */
export function notify(text: string, undo?: Notice["undo"]): void {
  notice.set({ text, undo, untilMs: Date.now() + (undo === undefined ? 8000 : UNDO_MS) });
}

/** Reports that saving wrote nothing, because the value is the same. */
export function unchanged(key: Bytes): void {
  notify(`No changes to ${shown(key)}`);
}

/**
 * Writes an edit if its conditions hold, and offers Undo. Otherwise it shows the conflict or the
 * error. Resolves to whether it was written.
 */
export async function commit(edit: Edit, db: number): Promise<boolean> {
  if (isWriting.value) return false;
  const { key, conditions, writes, undo, fallback, survival } = edit;
  if (undo?.obstacle !== undefined) {
    isWriting.set(true);
    const obstacle = await undo.obstacle(db).catch(messageOf);
    isWriting.set(false);
    if (obstacle !== undefined) return await commitWithoutUndo(edit, obstacle, db);
  }
  const guards = undo === undefined ? [] : [["TYPE", key], ...undo.guards];
  const request: EditRequest = {
    conditions,
    writes,
    before: undo === undefined ? [] : [["PEXPIRETIME", key], ["PTTL", key], ...undo.saves ?? []],
    after: survival === undefined ? guards : [...guards, survival],
  };
  isWriting.set(true);
  const [reply] = await call("edit", request, db).catch((error: Error) => [error]);
  isWriting.set(false);
  if (reply instanceof Error) {
    const isUnknown = reply instanceof OfflineError || reply.message.startsWith("UNKNOWN");
    const title = isUnknown ? "The change may or may not be written" : "Nothing was written";
    const advice = isUnknown ? " Read the key again to find out." : "";
    await askUser({ title, text: messageOf(reply) + advice, details: draftOf(edit) });
    return false;
  }
  readAgain();
  if (reply !== null) {
    const replies = reply as Reply[][];
    const hasExpired = survival !== undefined && replies[2].at(-1) === 0;
    const text = hasExpired ? "The TTL has run out, so nothing came back to" : edit.done;
    notify(`${text} ${shown(key)}`, undoOf(edit, guards, replies, db));
    return true;
  }
  const answer = await askUser({
    title: "Conflict",
    text: `Nothing was written. ${edit.conflict ?? CHANGED}`,
    details: fallback === undefined ? draftOf(edit) : <p>{fallback.text}</p>,
    cancel: "Close",
    confirm: fallback?.label,
    isDangerous: true,
  });
  return answer !== undefined && fallback !== undefined && await commit(fallback.edit, db);
}

/** Asks before an edit whose undo would fail. */
async function commitWithoutUndo(edit: Edit, obstacle: string, db: number): Promise<boolean> {
  const { key, action = "Write", fallback } = edit;
  const answer = await askUser({
    title: `${action} ${shown(key)}?`,
    text: `This cannot be undone. ${obstacle}`,
    confirm: action,
    isDangerous: true,
  });
  return answer !== undefined && await commit({
    ...edit,
    undo: undefined,
    fallback: fallback && { ...fallback, edit: { ...fallback.edit, undo: undefined } },
  }, db);
}

function draftOf({ draft }: Edit) {
  if (draft === undefined || draft === "") return undefined;
  return <Copyable label="Your input" text={plainText(draft, true) ?? escaped(draft, true)} />;
}

/** The undo function; undefined if the edit is irreversible, or the user lacks read permissions. */
function undoOf(
  { key, done, undo }: Edit,
  guards: readonly Argv[],
  [[expireAtMs, ttlMs, ...saved], results, after]: readonly Reply[][],
  db: number,
): Notice["undo"] {
  const isRefused = [expireAtMs, ttlMs, ...saved, ...after].some((each) =>
    each instanceof ReplyError
  );
  if (undo === undefined || isRefused) return undefined;
  const expiry = Number(expireAtMs) > 0 ? [["PEXPIREAT", key, `${expireAtMs}`]] : [];
  const isGone = after[0] instanceof Status && after[0].text === "none";
  const writes = undo.writes({ saved, results, expiry, lostExpiry: isGone ? expiry : [] });
  if (writes.length === 0) return undefined;
  const conditions = [...guards.map((read, i) => is(read, after[i])), ...undo.conditions ?? []];
  const endMs = writes.includes(expiry[0]) ? Date.now() + Number(ttlMs) : Infinity;
  return async () => {
    if (Date.now() >= endMs) {
      const text = "The key's earlier TTL has run out, so Undo would leave no key.";
      return void await askUser({ title: "Nothing was written", text });
    }
    const { conflict = CHANGED_SINCE, survival } = undo;
    const inverse = { key, done: `Undone: ${done}`, conditions, writes, conflict, survival };
    if (await commit(inverse, db)) undo.onUndone?.();
  };
}

/** Shows the last change, with a button that undoes it. */
export function Undo() {
  const current = useShared(notice);
  const isBusy = useShared(isWriting);
  useEffect(() => {
    if (current === undefined) return;
    const timer = setTimeout(() => notice.set(undefined), current.untilMs - Date.now());
    return () => clearTimeout(timer);
  }, [current]);
  if (isBusy) return <div class="undo" role="status">Writing …</div>;
  if (current === undefined) return null;
  const { text, undo } = current;
  return (
    <div class="undo" role="status">
      <span>{text}</span>
      {undo !== undefined && <button type="button" onClick={() => void undo()}>Undo</button>}
      <button
        type="button"
        class="quiet"
        aria-label="Dismiss"
        onClick={() => notice.set(undefined)}
      >
        ×
      </button>
    </div>
  );
}
