import { shown } from "./bytes.ts";
import { fieldsOf, type Reply } from "./reply.ts";
import { run } from "./server.ts";

export interface CommandHelp {
  readonly name: string;
  readonly summary: string;
  readonly syntax: string;
}

let loaded: Promise<readonly CommandHelp[]> | undefined;

/** The help of all commands, from the server's own table. */
export function loadCommands(): Promise<readonly CommandHelp[]> {
  loaded ??= run(["COMMAND", "DOCS"]).then((reply) =>
    [...fieldsOf(reply)].flatMap(([name, docs]) => helpOf(name, docs)).sort((a, b) =>
      a.name < b.name ? -1 : 1
    )
  );
  loaded.catch(() => loaded = undefined);
  return loaded;
}

function helpOf(name: string, docs: Reply): CommandHelp[] {
  const facts = fieldsOf(docs);
  const own = {
    name: name.replace("|", " "),
    summary: shown(String(facts.get("summary") ?? "")),
    syntax: syntaxOf(facts.get("arguments")),
  };
  return [
    own,
    ...[...fieldsOf(facts.get("subcommands"))].flatMap(([sub, more]) => helpOf(sub, more)),
  ];
}

/** Arguments as in `key value [EX seconds | PX milliseconds] [NX]`. */
function syntaxOf(list: Reply | undefined): string {
  if (!Array.isArray(list)) return "";
  return list.map((each) => {
    const facts = fieldsOf(each);
    const flags = (facts.get("flags") ?? []) as readonly Reply[];
    const token = facts.get("token");
    const type = facts.get("type");
    const inner = type === "oneof"
      ? (facts.get("arguments") as readonly Reply[]).map((one) => syntaxOf([one])).join(" | ")
      : type === "block"
      ? syntaxOf(facts.get("arguments"))
      : type === "pure-token"
      ? ""
      : String(facts.get("display_text") ?? facts.get("name") ?? "");
    const text = [token === undefined ? "" : String(token), inner].filter(Boolean).join(" ");
    const repeated = flagsOf(flags).includes("multiple") ? `${text} …` : text;
    return flagsOf(flags).includes("optional") ? `[${repeated}]` : repeated;
  }).join(" ");
}

function flagsOf(flags: readonly Reply[]): string[] {
  return flags.map((flag) =>
    typeof flag === "object" && flag !== null && "text" in flag ? flag.text : String(flag)
  );
}
