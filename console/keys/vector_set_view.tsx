import type { Bytes } from "../bytes.ts";
import { count } from "../format.ts";
import { useRead } from "../hooks.ts";
import { Fact } from "../parts.tsx";
import { fieldsOf, type Status } from "../reply.ts";
import { run, runAll } from "../server.ts";
import { Elements, type Item, type Wanted } from "./elements.tsx";
import type { ViewProps } from "./key_view.tsx";
import { type Batches, byIteration } from "./pages.ts";

/** The number of names that one request reads. */
const LISTED = 1000;

/** A vector set: its shape, and its elements with their attributes. */
export function VectorSetView(props: ViewProps) {
  const { name: key, db, version } = props;
  const { value: info } = useRead(async () => fieldsOf(await run(["VINFO", key], db)), [version]);
  async function* matches(search: Bytes): Batches<Bytes> {
    for (let from = "-";;) {
      const names = await run(["VRANGE", key, from, "+", `${LISTED}`], db) as Bytes[];
      const batch = names.filter((name) => name.includes(search));
      if (names.length < LISTED) return batch;
      yield batch;
      from = `(${names.at(-1)}`;
    }
  }
  const load = async (names: readonly Bytes[]): Promise<Item[]> => {
    const attributes = await runAll(names.map((name) => ["VGETATTR", key, name]), db);
    return names.map((name, i) => ({ id: name, cells: [name, String(attributes[i] ?? "")] }));
  };
  return (
    <>
      {info !== undefined && (
        <dl class="facts">
          <Fact name="Elements">{count(Number(info.get("size") ?? 0))}</Fact>
          <Fact name="Dimensions">{count(Number(info.get("vector-dim") ?? 0))}</Fact>
          <Fact name="Quantization">
            {(info.get("quant-type") as Status | undefined)?.text ?? "–"}
          </Fact>
        </dl>
      )}
      <Elements
        {...props}
        columns={[["Element", "name"], ["Attributes", "value"]]}
        length={["VCARD", key]}
        pages={({ search, signal }: Wanted) => byIteration(matches(search), load, signal)}
        searchLabel="Find an element"
      />
    </>
  );
}
