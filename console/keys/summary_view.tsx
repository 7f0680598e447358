import { shown } from "../bytes.ts";
import { count } from "../format.ts";
import { Pending } from "../parts.tsx";
import { type Reply, Status } from "../reply.ts";
import { run } from "../server.ts";
import { moduleType } from "./key_types.ts";
import type { ViewProps } from "./key_view.tsx";
import { useContent } from "./use_content.ts";

/** A value of a type without an editor: the reply of the type's summary command. */
export function SummaryView(props: ViewProps) {
  const { value, error } = useContent(props, async () => {
    const read = [moduleType(props.type)!.summaryCommand, props.name];
    const reply = await run(read, props.db);
    const parts = Array.isArray(reply) ? reply as readonly Reply[] : ["Value", reply];
    return parts.flatMap((name, at) => at % 2 === 0 ? [[name, parts[at + 1]]] : []);
  });
  if (value === undefined || error !== "") return <Pending error={error} />;
  return (
    <table aria-label="Summary">
      <tbody>
        {value.map(([name, content]) => (
          <tr key={textOf(name)}>
            <th scope="row">{textOf(name)}</th>
            <td>{textOf(content)}</td>
          </tr>
        ))}
      </tbody>
    </table>
  );
}

function textOf(reply: Reply): string {
  if (typeof reply === "number") return count(reply);
  return reply instanceof Status ? reply.text : shown(String(reply ?? "none"));
}
