import { useMemo, useRef, useState } from "preact/hooks";
import { arrayOf, type Bytes, bytesOf, shown, textOf } from "../bytes.ts";
import { sizeText } from "../../src/base/size_text.ts";
import { count } from "../format.ts";
import { useRead } from "../hooks.ts";
import { Choice, Pending } from "../parts.tsx";
import { run, runAll } from "../server.ts";
import { commit, unchanged } from "./commit.tsx";
import { is } from "./edit.ts";
import { compact, indented, jsonProblem } from "./json_text.ts";
import type { ViewProps } from "./key_view.tsx";
import { decodeMessagePack } from "./message_pack.ts";
import { useContent } from "./use_content.ts";
import { ValueEditor } from "./value_editor.tsx";

/** This much of a value is shown. A longer one cannot be edited. */
const SHOWN_BYTES = 256 * 1024;
const BITS_SHOWN = 1024;
const HEX_BYTES_SHOWN = 16 * 1024;

type Form = "Text" | "JSON" | "Hex" | "Bits" | "Gzip" | "MessagePack" | "HyperLogLog";

/** Unsaved bytes, with the stored value that they would replace. */
interface Draft {
  readonly of: Bytes;
  readonly bytes: Bytes;
}

/** A string: editable text, or its bytes decoded in one of several formats. */
export function StringView(props: ViewProps) {
  const { name, db, isWritable } = props;
  const reads = [["STRLEN", name], ["GETRANGE", name, "0", `${SHOWN_BYTES - 1}`]];
  const content = useContent(props, async () => {
    const replies = await runAll(reads, db);
    const [length, value] = replies as [number, Bytes];
    return { length, value, seen: reads.map((read, i) => is(read, replies[i])) };
  });
  const { length = 0, value = "", seen = [] } = content.value ?? {};
  const forms = useMemo(() => formsOf(value), [value]);
  const [chosen, setChosen] = useState<Form>();
  /** The latest input, and the input when the format was last changed, which all formats show. */
  const typed = useRef<Draft>(undefined);
  const [carried, setCarried] = useState<Draft>();
  if (content.value === undefined || content.error !== "") return <Pending error={content.error} />;
  const form = chosen !== undefined && forms.includes(chosen) ? chosen : forms[0];
  const current = carried?.of === value ? carried.bytes : value;
  // JSON of one line is indented for editing, and saved as one line again.
  const isIndented = (text: Bytes) =>
    form === "JSON" && !value.trimEnd().includes("\n") && isJson(text);
  const editable = isIndented(current) ? indented(current) : current;
  const stored = (draft: Bytes) => {
    if (draft === editable) return current;
    return isIndented(draft) ? compact(draft) + value.slice(value.trimEnd().length) : draft;
  };
  const choose = (next: Form) => {
    if (typed.current?.of === value) setCarried({ of: value, bytes: stored(typed.current.bytes) });
    typed.current = undefined;
    setChosen(next);
  };
  const save = async (draft: Bytes) => {
    const next = stored(draft);
    if (next === value) {
      unchanged(name);
      return true;
    }
    const isSaved = await commit({
      key: name,
      done: "Changed",
      conditions: [is(["TYPE", name], "string"), ...seen],
      writes: [["SET", name, next, "KEEPTTL"]],
      draft,
      undo: {
        guards: [["STRLEN", name], ["GETRANGE", name, "0", `${next.length}`]],
        writes: () => [["SET", name, value, "KEEPTTL"]],
      },
    }, db);
    if (isSaved) {
      typed.current = undefined;
      setCarried(undefined);
    }
    return isSaved;
  };
  const isWhole = length <= SHOWN_BYTES;
  const isEdited = isWhole && (form === "Text" || form === "JSON");
  return (
    <>
      <Choice
        label="Shown as"
        options={forms.map((each) => [each, each] as const)}
        value={form}
        onChange={choose}
      />
      {!isWhole && (
        <p class="dim">
          {`The first ${sizeText(SHOWN_BYTES)} of ${
            sizeText(length)
          }. A value this long is read-only.`}
        </p>
      )}
      {isWhole && (
        <ValueEditor
          label="Value"
          value={editable}
          isJson={form === "JSON"}
          isWritable={isWritable}
          isHidden={!isEdited}
          onDraft={(bytes) => typed.current = { of: value, bytes }}
          save={save}
        />
      )}
      {current !== value && <p class="dim">This includes changes that are not saved.</p>}
      {!isEdited && <Decoded key={form} value={current} form={form} name={name} db={db} />}
    </>
  );
}

interface DecodedProps extends Pick<ViewProps, "name" | "db"> {
  readonly value: Bytes;
  readonly form: Form;
}

function Decoded(props: DecodedProps) {
  const { value: text, error } = useRead(() => describe(props), [props.value]);
  if (text === undefined || error !== "") return <Pending error={error} />;
  return <pre class={`value ${props.form === "Hex" ? "columns" : ""}`}>{text}</pre>;
}

/** The formats that fit a value, the most likely first. */
function formsOf(value: Bytes): Form[] {
  if (value.startsWith("HYLL") && value.slice(5, 8) === "\0\0\0") return ["HyperLogLog", "Hex"];
  const text = textOf(value);
  if (text !== undefined) {
    return /^\s*[{[]/.test(text) && isJson(value)
      ? ["JSON", "Text", "Hex"]
      : ["Text", "Hex", "Bits"];
  }
  if (value.startsWith("\x1f\x8b")) return ["Gzip", "Hex", "Text"];
  return isMessagePack(value) ? ["MessagePack", "Hex", "Text", "Bits"] : ["Hex", "Text", "Bits"];
}

function isJson(value: Bytes): boolean {
  return jsonProblem(textOf(value) ?? "") === undefined;
}

function isMessagePack(value: Bytes): boolean {
  try {
    const decoded = decodeMessagePack(arrayOf(value));
    return typeof decoded === "object" && decoded !== null;
  } catch {
    return false;
  }
}

/** Renders the value as text in the chosen format. */
async function describe({ value, form, name, db }: DecodedProps): Promise<string> {
  switch (form) {
    case "HyperLogLog":
      return `Count: about ${count(Number(await run(["PFCOUNT", name], db)))} distinct elements`;
    case "Gzip": {
      const bytes = await gunzip(value);
      return shown(isJson(bytes) ? indented(bytes) : bytes);
    }
    case "MessagePack":
      return JSON.stringify(decodeMessagePack(arrayOf(value)), null, 2);
    case "Bits":
      return `${count(Number(await run(["BITCOUNT", name], db)))} bits are set\n\n${
        bitRows(value)
      }`;
    case "Hex":
      return hexRows(value) + (value.length > HEX_BYTES_SHOWN ? "\n…" : "");
    default:
      return shown(value);
  }
}

/** Decompresses only as many bytes as are shown. */
async function gunzip(value: Bytes): Promise<Bytes> {
  let bytes = "";
  const packed = new Blob([arrayOf(value)]).stream();
  for await (const piece of packed.pipeThrough(new DecompressionStream("gzip"))) {
    bytes += bytesOf(piece);
    if (bytes.length >= SHOWN_BYTES) break;
  }
  return bytes.slice(0, SHOWN_BYTES);
}

function bitRows(value: Bytes): string {
  const bits = Array.from(
    value.slice(0, BITS_SHOWN / 8),
    (char) => char.charCodeAt(0).toString(2).padStart(8, "0"),
  );
  const rows: string[] = [];
  for (let at = 0; at < bits.length; at += 4) {
    rows.push(`${String(at * 8).padStart(5)}  ${bits.slice(at, at + 4).join(" ")}`);
  }
  return rows.join("\n");
}

function hexRows(value: Bytes): string {
  const rows: string[] = [];
  for (let at = 0; at < Math.min(value.length, HEX_BYTES_SHOWN); at += 16) {
    const part = Array.from(value.slice(at, at + 16));
    const hex = part.map((char) => char.charCodeAt(0).toString(16).padStart(2, "0")).join(" ");
    const text = part.map((char) => char >= " " && char <= "~" ? char : ".").join("");
    rows.push(`${at.toString(16).padStart(6, "0")}  ${hex.padEnd(47)}  ${text}`);
  }
  return rows.join("\n");
}
