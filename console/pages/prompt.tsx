import { useEffect, useRef, useState } from "preact/hooks";
import { type Bytes, encode, shortened } from "../bytes.ts";
import { type CommandHelp, loadCommands } from "../commands.ts";
import { askUser } from "../dialogs.tsx";
import { duration } from "../format.ts";
import { messageOf } from "../hooks.ts";
import { type Reply, ReplyError, Status } from "../reply.ts";
import { hasSecret, riskOf } from "../risks.ts";
import { runTyped } from "../server.ts";
import { databaseCount, databases } from "../session.ts";
import { splitLine } from "../split_line.ts";

const HISTORY = "balsa.history";
const HISTORY_MAX = 200;
const LINES_MAX = 200;

interface Line {
  readonly id: number;
  readonly text: string;
  /** Undefined until the server answers. */
  readonly reply: Reply | undefined;
  readonly ms: number;
}

interface Session {
  readonly id: number;
  readonly db: number;
  readonly lines: readonly Line[];
  /** The commands since MULTI. */
  readonly queued: readonly Bytes[][] | undefined;
}

let lastId = 0;
const newSession = (): Session => ({
  id: ++lastId,
  db: databases()[0],
  lines: [],
  queued: undefined,
});
/** The open prompts. The first is created only once the user's databases are known. */
let kept: readonly Session[] = [];

/** Prompts side by side, each with a database and a transaction of its own. */
export function Prompt() {
  if (kept.length === 0) kept = [newSession()];
  const [sessions, setSessions] = useState(kept);
  const [current, setCurrent] = useState(sessions[0].id);
  const [commands, setCommands] = useState<readonly CommandHelp[]>([]);
  useEffect(() => {
    loadCommands().then(setCommands, () => {});
  }, []);
  const update = (next: readonly Session[]) => {
    kept = next;
    setSessions(next);
  };
  const session = sessions.find(({ id }) => id === current) ?? sessions[0];
  const open = () => {
    const added = newSession();
    update([...kept, added]);
    setCurrent(added.id);
  };
  const run = async (text: string) => {
    const change = (make: (old: Session) => Session) =>
      update(kept.map((each) => each.id === session.id ? make(each) : each));
    const before = kept.find(({ id }) => id === session.id)!;
    const startMs = performance.now();
    const sent: Line = { id: ++lastId, text, reply: undefined, ms: 0 };
    change((old) => ({ ...old, lines: [...old.lines, sent].slice(-LINES_MAX) }));
    const { reply, db, queued } = await runLine(text, before);
    const answered = { ...sent, reply, ms: performance.now() - startMs };
    change((old) => ({
      ...old,
      // The reply to an earlier line may come after a later SELECT or MULTI.
      db: db === before.db ? old.db : db,
      queued: queued === before.queued ? old.queued : queued,
      lines: old.lines.map((line) => line.id === sent.id ? answered : line),
    }));
  };
  return (
    <>
      <header>
        <h1>Prompt</h1>
        <div class="choice" role="group" aria-label="Prompts">
          {sessions.map(({ id }, i) => (
            <button
              type="button"
              key={id}
              aria-pressed={id === session.id}
              onClick={() => setCurrent(id)}
            >
              {i + 1}
            </button>
          ))}
          <button type="button" aria-label="Another prompt" onClick={open}>+</button>
        </div>
      </header>
      <Terminal key={session.id} session={session} commands={commands} run={run} />
    </>
  );
}

async function runLine(
  text: string,
  { db, queued }: Session,
): Promise<Pick<Session, "db" | "queued"> & { readonly reply: Reply }> {
  const same = (reply: Reply) => ({ reply, db, queued });
  const argv = splitLine(encode(text));
  if (argv === undefined) return same(new ReplyError("Invalid argument(s)"));
  const name = argv[0].toLowerCase();
  try {
    if (/^(subscribe|psubscribe|ssubscribe|monitor)$/.test(name)) {
      return same(new ReplyError(`${argv[0]} is on the page Diagnostics`));
    }
    if (name === "multi" && queued === undefined) {
      return { reply: new Status("OK"), db, queued: [] };
    }
    if (queued !== undefined && name === "discard") {
      return { reply: new Status("OK"), db, queued: undefined };
    }
    if (queued !== undefined && name === "exec") {
      const reply = await runTyped(queued, db, /* isAtomic */ true);
      return { reply, db, queued: undefined };
    }
    if (queued !== undefined) {
      return { reply: new Status("QUEUED"), db, queued: [...queued, argv] };
    }
    if (name === "select" && argv.length === 2) {
      // Handle SELECT in the browser, because each request names its own database.
      const isThere = /^\d{1,5}$/.test(argv[1]) && Number(argv[1]) < databaseCount();
      if (!isThere) return same(new ReplyError("ERR DB index is out of range"));
      return { reply: new Status("OK"), db: Number(argv[1]), queued };
    }
    return same(await runTyped([argv], db, /* isAtomic */ false));
  } catch (error) {
    return same(new ReplyError(messageOf(error)));
  }
}

function remembered(): string[] {
  return JSON.parse(localStorage.getItem(HISTORY) ?? "[]");
}

function Terminal(
  { session, commands, run }: {
    readonly session: Session;
    readonly commands: readonly CommandHelp[];
    readonly run: (text: string) => Promise<void>;
  },
) {
  const [text, setText] = useState("");
  const [at, setAt] = useState(-1);
  const lines = useRef<HTMLDivElement>(null);
  const input = useRef<HTMLInputElement>(null);
  // Focus explicitly, because browsers honour autofocus only on the first page load.
  useEffect(() => input.current?.focus(), []);
  useEffect(() => {
    // scrollIntoView would move the whole page too.
    lines.current?.scrollTo({ top: lines.current.scrollHeight });
  }, [session.lines]);
  const words = text.trimStart().toLowerCase();
  const matches = words === "" ? [] : commands.filter(({ name }) => name.startsWith(words));
  const help = commands.findLast(({ name }) => words === name || words.startsWith(`${name} `));
  const submit = async (event: SubmitEvent) => {
    event.preventDefault();
    const line = text.trim();
    if (line === "") return;
    const argv = splitLine(encode(line));
    const risk = argv && riskOf(argv);
    if (risk !== undefined) {
      const answer = await askUser({
        title: "Run this?",
        text: risk,
        confirm: "Run it",
        isDangerous: true,
      });
      if (answer === undefined) return;
    }
    if (argv !== undefined && !hasSecret(argv)) {
      const others = remembered().filter((each) => each !== line);
      localStorage.setItem(HISTORY, JSON.stringify([line, ...others].slice(0, HISTORY_MAX)));
    }
    setText("");
    setAt(-1);
    await run(line);
    input.current?.focus();
  };
  const press = (event: KeyboardEvent) => {
    if (event.key === "Tab" && !event.shiftKey && matches.length > 0 && help === undefined) {
      event.preventDefault();
      setText(`${matches[0].name.toUpperCase()} `);
    }
    if (event.key === "ArrowUp" || event.key === "ArrowDown") {
      event.preventDefault();
      const history = remembered();
      const next = Math.max(
        -1,
        Math.min(history.length - 1, at + (event.key === "ArrowUp" ? 1 : -1)),
      );
      setAt(next);
      setText(next < 0 ? "" : history[next]);
    }
  };
  return (
    <div class="card terminal">
      <div class="lines" role="log" aria-label="Replies" ref={lines}>
        {session.lines.length === 0 && (
          <p class="dim">Type a command. Tab completes it, ↑ brings back an earlier one.</p>
        )}
        {session.lines.map((line) => (
          <div key={line.id} class="line">
            <p class="asked">
              <span class="dim">&gt;</span> {line.text}{" "}
              <span class="dim time">
                {line.reply === undefined ? "waits …" : duration(line.ms)}
              </span>
            </p>
            {line.reply === undefined
              ? null
              : PAIRS.test(line.text) && Array.isArray(line.reply) && line.reply.length > 0
              ? <Pairs flat={line.reply} />
              : <ReplyView reply={line.reply} />}
          </div>
        ))}
      </div>
      <form onSubmit={submit}>
        <label for="command">
          {`db${session.db}${session.queued === undefined ? "" : " (TX)"}`}
        </label>
        <input
          id="command"
          ref={input}
          value={text}
          onInput={({ currentTarget }) => setText(currentTarget.value)}
          onKeyDown={press}
          placeholder="GET key"
          autocomplete="off"
          autocapitalize="off"
          spellcheck={false}
        />
        <button type="submit">Run</button>
      </form>
      <div class="help" aria-live="polite">
        {help !== undefined
          ? (
            <p>
              <b>{help.name.toUpperCase()}</b> {help.syntax}
              <br />
              <span class="dim">{help.summary}</span>
            </p>
          )
          : (
            <p class="row">
              {matches.slice(0, 12).map(({ name }) => (
                <button
                  type="button"
                  class="quiet"
                  key={name}
                  onClick={() => {
                    setText(`${name.toUpperCase()} `);
                    input.current?.focus();
                  }}
                >
                  {name.toUpperCase()}
                </button>
              ))}
            </p>
          )}
      </div>
    </div>
  );
}

/** Commands whose replies alternate between names and values. */
const PAIRS =
  /^\s*(hgetall|config\s+get|(hrandfield|zrange|zrandmember)\s.*\swith(values|scores))\b/i;

function Pairs({ flat }: { readonly flat: readonly Reply[] }) {
  const rows = flat.slice(0, 2 * ITEMS_MAX).filter((_, i) => i % 2 === 0);
  const omitted = Math.ceil(flat.length / 2) - rows.length;
  return (
    <table class="pairs">
      <tbody>
        {rows.map((name, i) => (
          <tr key={i}>
            <td>
              <ReplyView reply={name} />
            </td>
            <td>
              <ReplyView reply={flat[2 * i + 1] ?? null} />
            </td>
          </tr>
        ))}
        {omitted > 0 && (
          <tr>
            <td class="dim" colSpan={2}>{omitted} more</td>
          </tr>
        )}
      </tbody>
    </table>
  );
}

const ITEMS_MAX = 1000;
const SHOWN_BYTES_MAX = 100_000;

/** A reply as redis-cli shows it, in colours. */
export function ReplyView({ reply }: { readonly reply: Reply }) {
  if (reply === null) return <p class="reply nil">(nil)</p>;
  if (typeof reply === "number" || typeof reply === "bigint") {
    return <p class="reply number">(integer) {String(reply)}</p>;
  }
  if (typeof reply === "string") {
    return <pre class="reply value">{shortened(reply, SHOWN_BYTES_MAX) || '""'}</pre>;
  }
  if (reply instanceof Status) return <p class="reply status">{reply.text}</p>;
  if (reply instanceof ReplyError) return <p class="reply error">{reply.message}</p>;
  if (reply.length === 0) return <p class="reply nil">(empty)</p>;
  return (
    <ol class="reply">
      {reply.slice(0, ITEMS_MAX).map((each, i) => (
        <li key={i}>
          <ReplyView reply={each} />
        </li>
      ))}
      {reply.length > ITEMS_MAX && <li class="dim">{reply.length - ITEMS_MAX} more</li>}
    </ol>
  );
}
