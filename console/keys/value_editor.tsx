import { useRef, useState } from "preact/hooks";
import { type Bytes, textOf } from "../bytes.ts";
import { BytesField } from "../bytes_field.tsx";
import { jsonProblem } from "./json_text.ts";

interface ValueEditorProps {
  readonly label: string;
  readonly value: Bytes;
  readonly isJson: boolean;
  readonly isWritable: boolean;
  readonly isHidden?: boolean;
  readonly onDraft?: (draft: Bytes) => void;
  /** Resolves to false if the draft was not written. */
  readonly save: (draft: Bytes) => Promise<boolean>;
}

/** Edits a whole value. A draft that was rejected because of a conflict can be restored. */
export function ValueEditor(props: ValueEditorProps) {
  const { label, value, isJson, isWritable, isHidden, onDraft, save } = props;
  const [problem, setProblem] = useState<string>();
  const [rejected, setRejected] = useState<Bytes>();
  /** A draft that is put back in place of the value. */
  const [resumed, setResumed] = useState<{ readonly of: Bytes; readonly draft: Bytes }>();
  const initial = resumed?.of === value ? resumed.draft : value;
  const typed = useRef({ of: initial, draft: initial });
  if (typed.current.of !== initial) typed.current = { of: initial, draft: initial };
  const submit = async (event: SubmitEvent) => {
    event.preventDefault();
    const { draft } = typed.current;
    const wrong = isJson ? jsonProblem(textOf(draft) ?? "") : undefined;
    setProblem(wrong);
    if (wrong !== undefined) return;
    const isSaved = await save(draft);
    setRejected(isSaved ? undefined : draft);
    if (isSaved) setResumed(undefined);
  };
  const resume = (draft: Bytes) => {
    setResumed({ of: value, draft });
    setRejected(undefined);
    onDraft?.(draft);
  };
  return (
    <form onSubmit={submit} style={isHidden ? { display: "none" } : undefined}>
      <BytesField
        key={initial}
        label={label}
        initial={initial}
        rows={Math.min(24, Math.max(8, initial.split("\n", 24).length + 1))}
        isReadOnly={!isWritable}
        onChange={(draft) => {
          typed.current.draft = draft;
          onDraft?.(draft);
        }}
      />
      {problem !== undefined && <p class="error" role="alert">{problem}</p>}
      <div class="row writes">
        <button type="submit">Save</button>
        {rejected !== undefined && rejected !== typed.current.draft && (
          <button
            type="button"
            class="quiet"
            onClick={() => resume(rejected)}
          >
            Bring back my unsaved text
          </button>
        )}
      </div>
    </form>
  );
}
