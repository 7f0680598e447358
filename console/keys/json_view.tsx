import type { Bytes } from "../bytes.ts";
import { Pending } from "../parts.tsx";
import { run } from "../server.ts";
import { commit, unchanged } from "./commit.tsx";
import { is } from "./edit.ts";
import { compact, indented } from "./json_text.ts";
import type { ViewProps } from "./key_view.tsx";
import { useContent } from "./use_content.ts";
import { ValueEditor } from "./value_editor.tsx";

/** A JSON document as text that can be changed. */
export function JsonView(props: ViewProps) {
  const { name, db, isWritable } = props;
  const get = ["JSON.GET", name];
  const { value, error } = useContent(props, async () => {
    const json = await run(get, db) as Bytes | null;
    return { json: json ?? "", seen: [is(get, json)] };
  });
  if (value === undefined || error !== "") return <Pending error={error} />;
  const { json, seen } = value;
  const save = async (draft: Bytes) => {
    if (compact(draft) === json) {
      unchanged(name);
      return true;
    }
    return await commit({
      key: name,
      done: "Changed",
      conditions: seen,
      writes: [["JSON.SET", name, "$", draft]],
      draft,
      undo: { guards: [get], writes: () => [["JSON.SET", name, "$", json]] },
    }, db);
  };
  return (
    <ValueEditor
      label="Document"
      value={indented(json)}
      isJson
      isWritable={isWritable}
      save={save}
    />
  );
}
