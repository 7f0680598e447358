import { useState } from "preact/hooks";
import { type Bytes, shortened } from "../bytes.ts";
import { count } from "../format.ts";
import { Fact, Pending, ShowMore } from "../parts.tsx";
import { fieldsOf, type Status } from "../reply.ts";
import { runAll } from "../server.ts";
import { PAGE } from "./elements.tsx";
import type { ViewProps } from "./key_view.tsx";
import { useContent } from "./use_content.ts";

/** A vector set: its shape, and its first elements with their attributes. */
export function VectorSetView(props: ViewProps) {
  const { name: key, db } = props;
  const [limit, setLimit] = useState(PAGE);
  const { value, error } = useContent(props, async () => {
    const [info, range] = await runAll([["VINFO", key], ["VRANGE", key, "-", "+", `${limit}`]], db);
    const names = range as Bytes[];
    const attributes = await runAll(names.map((name) => ["VGETATTR", key, name]), db);
    return { info: fieldsOf(info), names, attributes };
  }, [limit]);
  if (value === undefined || error !== "") return <Pending error={error} />;
  const { info, names, attributes } = value;
  const total = Number(info.get("size") ?? 0);
  return (
    <>
      <dl class="facts">
        <Fact name="Elements">{count(total)}</Fact>
        <Fact name="Dimensions">{count(Number(info.get("vector-dim") ?? 0))}</Fact>
        <Fact name="Quantization">
          {(info.get("quant-type") as Status | undefined)?.text ?? "–"}
        </Fact>
      </dl>
      <table class="elements">
        <thead>
          <tr>
            <th>Element</th>
            <th>Attributes</th>
          </tr>
        </thead>
        <tbody>
          {names.map((name, i) => (
            <tr key={name}>
              <td class="bytes name-cell">
                <span>{shortened(name)}</span>
              </td>
              <td class="bytes value-cell">{shortened(String(attributes[i] ?? ""))}</td>
            </tr>
          ))}
        </tbody>
      </table>
      {names.length < total && <ShowMore onClick={() => setLimit(2 * limit)} />}
    </>
  );
}
