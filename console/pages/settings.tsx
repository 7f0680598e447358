import { useState } from "preact/hooks";
import { CONFIG_PARAMETERS } from "../../src/commands/config/parameters.ts";
import type { ConfigParameter } from "../../src/commands/config/types.ts";
import { type Bytes, encode, shown, textOf } from "../bytes.ts";
import { askUser, reporting } from "../dialogs.tsx";
import { sizeText } from "../../src/base/size_text.ts";
import { withPlainNumbers } from "../format.ts";
import { usePolled } from "../hooks.ts";
import { notify } from "../keys/commit.tsx";
import { ActionsHeading, Pending, PendingPage } from "../parts.tsx";
import { fieldsOf } from "../reply.ts";
import { configure, pipeline, run, versionsOf } from "../server.ts";
import { may } from "../session.ts";
import { ShardNote } from "./shards.tsx";

/** The common parameters, with their descriptions. They are shown before the user searches. */
const COMMON: Readonly<Record<string, string>> = {
  "maxmemory": "The limit for the size of the data, such as 512mb or 2gb. 0: no limit.",
  "maxmemory-policy": "Which keys are evicted at the limit. noeviction refuses writes instead.",
  "maxclients": "The most client connections.",
  "timeout": "Seconds after which an idle client is disconnected. 0: never.",
  "slowlog-log-slower-than": "Microseconds from which a command is in the slow log. -1: none.",
  "slowlog-max-len": "The entries in each node's slow log.",
  "notify-keyspace-events": "The classes of keyspace notifications, such as Ex.",
  "loglevel": "How much the node logs.",
  "requirepass": "The default user's password. Clients with the old one can no longer connect.",
};
const SECRETS = ["requirepass", "masterauth"];
const SIZES = /^maxmemory(-clients)?$|-limit$|-size$|bulk-len$/;

type Config = ReadonlyMap<string, Bytes>;

interface Seen {
  readonly config: Config;
  readonly versions: ReadonlyMap<string, number>;
}

async function readConfig(): Promise<Seen> {
  const names = CONFIG_PARAMETERS.map(({ name }) => name);
  const versions = await versionsOf({ kind: "setting", names });
  const config = fieldsOf(await run(["CONFIG", "GET", "*"])) as Config;
  return { config, versions: new Map(names.map((name, i) => [name, versions[i]])) };
}

/** The parameters of CONFIG GET and CONFIG SET. */
export function Settings() {
  const { value: seen, error, again } = usePolled(readConfig, 10_000);
  const [search, setSearch] = useState("");
  if (seen === undefined) return <PendingPage title="Settings" error={error} />;
  const { config } = seen;
  const found = CONFIG_PARAMETERS.filter(({ name }) =>
    config.has(name) && name.includes(search.trim().toLowerCase())
  );
  const common = Object.keys(COMMON).flatMap((name) => found.filter((each) => each.name === name));
  const others = found.filter((each) => !common.includes(each))
    .sort((a, b) => a.name < b.name ? -1 : 1);
  const table = (parameters: readonly ConfigParameter[]) => (
    <Parameters
      parameters={parameters}
      config={config}
      edit={(each) => void reporting("The change has failed", () => change(each, seen)).then(again)}
    />
  );
  return (
    <>
      <header>
        <h1>Settings</h1>
        <input
          type="search"
          aria-label="Find a setting"
          placeholder="Find a setting"
          value={search}
          onInput={({ currentTarget }) => setSearch(currentTarget.value)}
        />
      </header>
      <ShardNote>
        A setting for all nodes is changed on every shard. Limits apply to each shard.
      </ShardNote>
      <p class="dim">
        {may("configure")
          ? "A change applies to all nodes at once, unless noted, and lasts through restarts."
          : "This user may not run CONFIG SET."}
      </p>
      {error !== "" && <Pending error={error} />}
      {found.length === 0 && <p>No setting has this name.</p>}
      {common.length > 0 && <div class="card">{table(common)}</div>}
      {others.length > 0 && (
        <details class="card" open={search !== ""}>
          <summary>{others.length} {common.length > 0 ? "more settings" : "found"}</summary>
          {table(others)}
        </details>
      )}
    </>
  );
}

function Parameters(
  { parameters, config, edit }: {
    readonly parameters: readonly ConfigParameter[];
    readonly config: Config;
    readonly edit: (parameter: ConfigParameter) => void;
  },
) {
  return (
    <table class="stack settings">
      <thead>
        <tr>
          <th>Setting</th>
          <th>Value</th>
          <ActionsHeading />
        </tr>
      </thead>
      <tbody>
        {parameters.map((parameter) => (
          <tr key={parameter.name}>
            <td>
              <div>
                <code>{parameter.name}</code>
                <div class="dim note">{noteOn(parameter)}</div>
              </div>
            </td>
            <td class="bytes" data-label="Value">
              {shownValue(parameter.name, config.get(parameter.name)!)}
            </td>
            <td class="row end">
              {!parameter.immutable && may("configure") && (
                <button
                  type="button"
                  class="quiet"
                  onClick={() => edit(parameter)}
                >
                  Edit
                </button>
              )}
            </td>
          </tr>
        ))}
      </tbody>
    </table>
  );
}

function noteOn({ name, immutable, isOfNode }: ConfigParameter): string {
  const scope = immutable ? "Set at the start." : isOfNode ? "Applies to this node only." : "";
  return `${COMMON[name] ?? ""} ${scope}`.trim();
}

function shownValue(name: string, value: Bytes): string {
  if (value === "") return "(empty)";
  if (SECRETS.includes(name)) return "(set)";
  return SIZES.test(name) && Number(value) >= 1024
    ? `${sizeText(Number(value))} (${value})`
    : shown(value);
}

/** The values that a parameter accepts, extracted from its parser's error message. */
function optionsOf({ type }: ConfigParameter): string[] | undefined {
  const parsed = type.parse("\0");
  const error = "error" in parsed ? parsed.error : "";
  if (error.includes("'yes' or 'no'")) return ["yes", "no"];
  return /one of the following: (.*)/.exec(error)?.[1].split(", ");
}

async function change(parameter: ConfigParameter, { config, versions }: Seen): Promise<void> {
  const { name, type } = parameter;
  const old = config.get(name)!;
  const isSecret = SECRETS.includes(name);
  const parse = (text: string) => {
    const parsed = type.parse(encode(text), old);
    return "error" in parsed ? type.parse(encode(withPlainNumbers(text)), old) : parsed;
  };
  const answer = await askUser({
    title: name,
    text: `${noteOn(parameter)} Default: ${parameter.value || "empty"}.`,
    confirm: "Save",
    fields: [{
      name: "value",
      label: "Value",
      value: isSecret ? "" : textOf(old),
      options: optionsOf(parameter),
      isOptional: isSecret || parameter.value === "",
    }],
    check: ({ value }) => {
      const parsed = parse(value);
      return "error" in parsed ? parsed.error : undefined;
    },
  });
  if (answer === undefined) return;
  const { value } = parse(answer.value) as { readonly value: Bytes };
  if (value === old) return notify(`No changes to ${name}`);
  const text = await warningFor(parameter, new Map([...config, [name, value]]));
  const title = `Set ${name} to ${shownValue(name, value)}?`;
  if (text && !await askUser({ title, text, confirm: "Set it", isDangerous: true })) return;
  const reply = await configure({
    command: ["CONFIG", "SET", name, value],
    version: versions.get(name)!,
  });
  if (reply !== null) return notify(`Set ${name} to ${shownValue(name, value)}`);
  const present = (await readConfig()).config.get(name)!;
  const change = isSecret ? `changed ${name}` : `set ${name} to ${shownValue(name, present)}`;
  await askUser({
    title: "Conflict",
    text: `Nothing was written. Somebody has ${change} meanwhile.`,
  });
}

/** The warning to show before the configuration is changed to `next`. */
async function warningFor(
  { name, value: byDefault, whyNoEffect }: ConfigParameter,
  next: Config,
): Promise<string | undefined> {
  const value = next.get(name)!;
  if (SECRETS.includes(name) && value === "") return "This removes the password.";
  if (name === "db") return "A database above its new limit evicts keys or refuses writes at once.";
  const reason = whyNoEffect?.(value, byDefault);
  if (reason !== undefined) return `This value has no effect: ${reason}.`;
  const limit = Number(next.get("maxmemory"));
  if ((name !== "maxmemory" && name !== "maxmemory-policy") || limit === 0) return undefined;
  const [info] = await pipeline([["INFO", "memory"]]);
  const used = /^used_memory:(\d+)/m.exec(String(info))?.[1];
  const bytes = used === undefined ? undefined : Number(used);
  if (bytes !== undefined && bytes <= limit) return undefined;
  const policy = next.get("maxmemory-policy");
  const state = bytes === undefined
    ? "The data may be larger than the limit. If so, "
    : `The data take ${sizeText(bytes)}, which is more than the limit of ${sizeText(limit)}: `;
  return state +
    (policy === "noeviction"
      ? "writes that add data are refused from now on."
      : `keys are evicted at once (${policy}). That cannot be undone.`);
}
