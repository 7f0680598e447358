import { useState } from "preact/hooks";

interface PagerProps {
  /** Each is undefined if there is no page in its direction. */
  readonly toFirst: (() => void) | undefined;
  readonly toPrevious: (() => void) | undefined;
  readonly toNext: (() => void) | undefined;
  readonly toLast: (() => void) | undefined;
  /** The label of the field for a position. */
  readonly label: string;
  /** Goes to a typed position, or returns what is wrong with it. */
  readonly jump: (text: string) => string | undefined;
}

/** Buttons that turn the pages of a collection, and a field for a position. */
export function Pager({ toFirst, toPrevious, toNext, toLast, label, jump }: PagerProps) {
  const [text, setText] = useState("");
  const [problem, setProblem] = useState<string>();
  if (toPrevious === undefined && toNext === undefined) return null;
  const button = (name: string, turn: (() => void) | undefined) => (
    <button type="button" class="quiet" aria-disabled={turn === undefined} onClick={turn}>
      {name}
    </button>
  );
  const submit = (event: SubmitEvent) => {
    event.preventDefault();
    setProblem(jump(text.trim()));
  };
  return (
    <form class="row pager" aria-label="Pages" onSubmit={submit}>
      {button("First", toFirst)}
      {button("Previous", toPrevious)}
      {button("Next", toNext)}
      {button("Last", toLast)}
      <input
        aria-label={label}
        placeholder={label}
        autocomplete="off"
        value={text}
        onInput={({ currentTarget }) => setText(currentTarget.value)}
      />
      <button type="submit" class="quiet">Go</button>
      {problem !== undefined && <span class="error" role="alert">{problem}</span>}
    </form>
  );
}
