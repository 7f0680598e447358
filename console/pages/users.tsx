import { type Bytes, encode, randomName, shown } from "../bytes.ts";
import { askUser, reporting, type Values } from "../dialogs.tsx";
import { usePolled } from "../hooks.ts";
import { keyRules, patternProblem } from "../key_patterns.ts";
import { notify } from "../keys/commit.tsx";
import { ActionsHeading, Copyable, Pending, PendingPage } from "../parts.tsx";
import { fieldsOf, type Reply } from "../reply.ts";
import { type Argv, configure, run, runAll, versionsOf } from "../server.ts";
import { may, session } from "../session.ts";
import { splitLine } from "../split_line.ts";

const ROLES: Readonly<Record<string, readonly Bytes[]>> = {
  "Read-only": ["+@read", "+@connection", "-@dangerous", "+info"],
  "Read and write": ["&*", "+@all", "-@admin", "-@dangerous", "+info"],
  "Administrator": ["&*", "+@all"],
};

interface User {
  readonly name: Bytes;
  readonly isOn: boolean;
  readonly needsPassword: boolean;
  readonly commands: Bytes;
  readonly keys: Bytes;
  readonly channels: Bytes;
  readonly databases: Bytes;
  readonly selectors: readonly Bytes[];
  /** Changes with the rules and the passwords. */
  readonly version: number;
}

/** The ACL users of the cluster. */
export function Users() {
  const { value: users, error, again } = usePolled(readUsers, 10_000);
  if (users === undefined) return <PendingPage title="Users" error={error} />;
  const button = (label: string, action: () => Promise<void>, kind = "quiet") =>
    may("users") && (
      <button
        type="button"
        class={kind}
        onClick={() => void reporting("The change has failed", action).then(again)}
      >
        {label}
      </button>
    );
  const isOpen = users.some((user) => user.name === "default" && user.isOn && !user.needsPassword);
  return (
    <>
      <header>
        <h1>Users</h1>
        {button("New user", () => create(users), "")}
      </header>
      {error !== "" && <Pending error={error} />}
      {isOpen && (
        <p class="banner warn">
          The default user has no password, so clients can connect without signing in. Set{" "}
          <a href="#/settings">requirepass</a> to require one.
        </p>
      )}
      <div class="card scroll">
        <table class="stack">
          <thead>
            <tr>
              <th>User</th>
              <th>Commands</th>
              <th>Databases</th>
              <th>Keys</th>
              <th>Channels</th>
              <ActionsHeading />
            </tr>
          </thead>
          <tbody>
            {users.map((user) => (
              <tr key={user.name}>
                <td data-label="User">
                  <span>
                    <b>{shown(user.name)}</b>{" "}
                    {!user.isOn && <span class="pill warn">disabled</span>}
                    {!user.needsPassword && <span class="pill warn">no password</span>}
                  </span>
                </td>
                <td data-label="Commands" class="bytes">
                  <div>
                    {[user.commands, ...user.selectors].map((rules) => (
                      <Rules key={rules} rules={rules} />
                    ))}
                  </div>
                </td>
                <td data-label="Databases">{user.databases}</td>
                <td data-label="Keys" class="bytes">{shown(user.keys) || "none"}</td>
                <td data-label="Channels" class="bytes">{shown(user.channels) || "none"}</td>
                <td class="row end">
                  {button("Add rules", () => addRules(user))}
                  {user.name !== "default" && button("New token", () => renew(user))}
                  {user.name !== "default" && button("Delete", () => remove(user), "danger")}
                </td>
              </tr>
            ))}
          </tbody>
        </table>
      </div>
    </>
  );
}

/** Wraps lines only between rules, because a rule split after its "-" would seem to allow. */
function Rules({ rules }: { readonly rules: Bytes }) {
  const words = shown(rules).split(" ");
  return <div>{words.flatMap((rule, at) => [<span key={at} class="whole">{rule}</span>, " "])}
  </div>;
}

async function readUsers(): Promise<User[]> {
  const names = await run(["ACL", "USERS"]) as Bytes[];
  const versions = await versionsOf({ kind: "user", names });
  const replies = await runAll(names.map((name) => ["ACL", "GETUSER", name]));
  return names.flatMap((name, i) =>
    replies[i] === null ? [] : [userOf(name, versions[i], replies[i])]
  );
}

function userOf(name: Bytes, version: number, reply: Reply): User {
  const fields = fieldsOf(reply);
  const flags = fields.get("flags") as Bytes[];
  const selectors = (fields.get("selectors") as Reply[]).map((each) =>
    `(${[...fieldsOf(each).values()].filter(Boolean).join(" ")})`
  );
  return {
    name,
    isOn: flags.includes("on"),
    needsPassword: !flags.includes("nopass"),
    commands: String(fields.get("commands")),
    keys: String(fields.get("keys")),
    channels: String(fields.get("channels")),
    databases: String(fields.get("databases") ?? "alldbs")
      .replace("alldbs", "all").replace("resetdbs", "none").replace("db=", ""),
    selectors,
    version,
  };
}

/**
 * Runs a command if the user that it changes still has `version`. Otherwise it shows the conflict
 * and returns null. With a password, it returns the user's token.
 */
async function change(command: Argv, version: number, password?: Bytes): Promise<Reply> {
  const reply = await configure({ command, version, password });
  if (reply !== null) return reply;
  const text = `Nothing was written. The user ${shown(command[2])} has been created or changed ` +
    "since this page read the users.";
  await askUser({ title: "Conflict", text });
  return null;
}

function ownWarning(name: Bytes): string {
  return session.value?.user === name ? " You are signed in as this user." : "";
}

async function create(users: readonly User[]): Promise<void> {
  const answer = await askUser({
    title: "New user",
    text:
      "The user gets a random password for Redis clients, and a token for HTTP and the console.",
    confirm: "Create",
    fields: [
      { name: "name", label: "Name" },
      { name: "role", label: "Permissions", options: Object.keys(ROLES) },
      { name: "keys", label: "Key patterns, separated by spaces or commas", value: "*" },
      {
        name: "databases",
        label: "Databases, separated by commas",
        placeholder: "all",
        isOptional: true,
      },
    ],
    check: (values) => newUserProblem(values, users),
  });
  if (answer === undefined) return;
  const name = encode(answer.name);
  const keys = keyRules(answer.keys).map(encode);
  const numbers = answer.databases.replaceAll(" ", "");
  const databases = numbers === "" ? [] : [`db=${numbers}`];
  await setPassword(name, 0, ["on", ...keys, ...databases, ...ROLES[answer.role]]);
}

function newUserProblem(
  { name, keys, databases }: Values,
  users: readonly User[],
): string | undefined {
  if (/\s/.test(name)) return "A name cannot contain spaces.";
  if (users.some((user) => user.name === encode(name))) return "A user of this name exists.";
  if (!/^\s*(\d+\s*(,\s*\d+\s*)*)?$/.test(databases)) {
    return "Enter database numbers such as 1,2, or nothing for all.";
  }
  const rules = keyRules(keys);
  return rules.length === 0 ? "Enter a key pattern, or * for all keys." : patternProblem(rules);
}

async function renew(user: User): Promise<void> {
  const answer = await askUser({
    title: `New password and token for ${shown(user.name)}?`,
    text: `The present passwords and tokens stop working.${ownWarning(user.name)}`,
    confirm: "Replace them",
    isDangerous: true,
  });
  if (answer === undefined) return;
  await setPassword(user.name, user.version, ["resetpass"]);
}

async function setPassword(name: Bytes, version: number, rules: readonly Bytes[]): Promise<void> {
  const password = randomName() + randomName();
  const token = await change(["ACL", "SETUSER", name, ...rules, `>${password}`], version, password);
  if (token === null) return;
  void askUser({
    title: `Credentials of ${shown(name)}`,
    text: "Copy them now. They are not shown again.",
    details: (
      <>
        <Copyable label="Token, for HTTP and the console" text={String(token)} />
        <Copyable label="Password, for Redis clients" text={password} />
      </>
    ),
  });
}

async function addRules(user: User): Promise<void> {
  const answer = await askUser({
    title: `Add rules to ${shown(user.name)}`,
    text: "The rules of ACL SETUSER apply on top of the present ones: +info allows a command, " +
      `-@write forbids a category, ~app:* adds keys, off disables the user.${
        ownWarning(user.name)
      }`,
    confirm: "Apply",
    fields: [{ name: "rules", label: "Rules" }],
    check: ({ rules }) => {
      const argv = splitLine(encode(rules));
      return argv === undefined ? "A quote is not closed." : patternProblem(argv);
    },
  });
  if (answer === undefined) return;
  const command = ["ACL", "SETUSER", user.name, ...splitLine(encode(answer.rules))!];
  if (await change(command, user.version) === null) return;
  notify(`Changed the user ${shown(user.name)}`);
}

async function remove(user: User): Promise<void> {
  const answer = await askUser({
    title: `Delete the user ${shown(user.name)}?`,
    text: `Its connections are closed, and its tokens stop working.${ownWarning(user.name)}`,
    confirm: "Delete",
    isDangerous: true,
  });
  if (answer === undefined) return;
  if (await change(["ACL", "DELUSER", user.name], user.version) === null) return;
  notify(`Deleted the user ${shown(user.name)}`);
}
