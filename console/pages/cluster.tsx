import { useEffect, useState } from "preact/hooks";
import type { Bytes } from "../bytes.ts";
import { type ClusterStatus as Status, type Member, useCluster } from "../cluster_status.ts";
import { askUser } from "../dialogs.tsx";
import { count, size } from "../format.ts";
import { attempt, messageOf } from "../hooks.ts";
import { HealthPill, Problems } from "../problems.tsx";
import { run } from "../server.ts";
import { type History, latest, useHistory } from "../history.ts";

/** How long the outcome of an action is shown. */
const OUTCOME_MS = 15_000;

/** Who leads, who is there, and how far each node is. */
export function Cluster() {
  const { value: status, error, again } = useCluster(5000);
  const history = useHistory();
  const [outcome, setOutcome] = useState({ text: "", isBad: false });
  useEffect(() => {
    if (outcome.text === "") return;
    const timer = setTimeout(() => setOutcome({ text: "", isBad: false }), OUTCOME_MS);
    return () => clearTimeout(timer);
  }, [outcome]);
  const act = async (argv: Bytes[], done: string) => {
    try {
      const reply = await attempt(() => run(argv));
      const text = typeof reply === "number" ? `${done}: index ${reply}` : done;
      setOutcome({ text, isBad: false });
    } catch (problem) {
      setOutcome({ text: messageOf(problem), isBad: true });
    }
    again();
  };
  if (status === undefined) {
    return <Loading title="Cluster" error={error} />;
  }
  const { leader, nodeId, members } = status;
  const own = latest(history, nodeId);
  return (
    <>
      <header>
        <h1>Cluster</h1>
        {error === ""
          ? <HealthPill problems={status.problems} />
          : <span class="pill warn">Health unknown</span>}
      </header>
      {outcome.text !== "" && (
        <p class={`banner ${outcome.isBad ? "bad" : ""}`} role="status">{outcome.text}</p>
      )}
      <Problems problems={status.problems} />
      <div class="split">
        <section class="card" aria-label="Picture of the cluster">
          <Picture status={status} />
          {members.length === 1 && <Alone address={members[0].address} />}
        </section>
        <section class="card">
          <dl class="facts">
            <Fact name="Leader">{leader === 0 ? "none" : `node ${leader}`}</Fact>
            <Fact name="This node">{`${nodeId}, ${status.role.replace("_", "-")}`}</Fact>
            <Fact name="Connected">
              {`${members.filter(({ isConnected }) => isConnected).length} of ${members.length}`}
            </Fact>
            <Fact name="Keys">{own === undefined ? "–" : count(own.keys)}</Fact>
            <Fact name="Data">{own === undefined ? "–" : size(own.dataBytes)}</Fact>
            <Fact name="Term">{count(status.term)}</Fact>
            <Fact name="Committed">{count(status.commit)}</Fact>
            <Fact name="Applied here">{count(status.applied)}</Fact>
            <Fact name="Last snapshot">
              {status.snapshotIndex === 0 ? "none yet" : count(status.snapshotIndex)}
            </Fact>
          </dl>
          <div class="row">
            {leader !== 0 && (
              <button
                type="button"
                class="quiet admin"
                onClick={() => void add(act)}
              >
                Add a node
              </button>
            )}
            <button
              type="button"
              class="quiet admin"
              onClick={() => void snapshot(act)}
            >
              Take a snapshot
            </button>
          </div>
        </section>
      </div>
      <Members status={status} history={history} act={act} />
    </>
  );
}

/** Tells how one node gets others. Those of other machines cannot reach a loopback address. */
function Alone({ address }: { readonly address: string }) {
  const isReached = !/^(127\.|localhost:|\[::1\])/.test(address);
  const join = isReached ? ` --join ${address}` : "";
  return (
    <p class="dim">
      One node alone stops when its machine does. {isReached
        ? "Start two more on other machines, with the same cluster secret:"
        : "Others can join once it has a password and a cluster secret and is started with"}{" "}
      <code>{`balsa serve --host 0.0.0.0 --advertise ADDRESS${join}`}</code>
    </p>
  );
}

export function Loading({ title, error }: { readonly title: string; readonly error: string }) {
  return (
    <>
      <header>
        <h1>{title}</h1>
      </header>
      {error === "" ? <p class="dim">Loading …</p> : <p class="error" role="alert">{error}</p>}
    </>
  );
}

function Fact({ name, children }: { readonly name: string; readonly children: string }) {
  return (
    <div>
      <dt>{name}</dt>
      <dd>{children}</dd>
    </div>
  );
}

/** The nodes in a circle. The leader has a ring, and lines tell who is connected. */
function Picture({ status: { members, leader, term, nodeId } }: { readonly status: Status }) {
  const angle = (i: number) => 2 * Math.PI * i / members.length - Math.PI / 2;
  const radius = members.length === 1 ? 0 : 110;
  const places = members.map((member, i) => ({
    member,
    x: 200 + radius * 1.35 * Math.cos(angle(i)),
    y: 160 + radius * Math.sin(angle(i)),
  }));
  const top = Math.min(...places.map(({ y }) => y)) - 45;
  const height = Math.max(...places.map(({ y }) => y)) + 65 - top;
  const own = places.find(({ member }) => member.id === nodeId);
  const summary = leader === 0 ? "No leader" : `Node ${leader} leads`;
  return (
    <svg
      viewBox={`0 ${top} 400 ${height}`}
      class="picture"
      role="img"
      aria-label={`${summary}, term ${term}`}
    >
      {places.map(({ member, x, y }) =>
        own !== undefined && member.id !== nodeId && (
          <line
            key={member.id}
            x1={own.x}
            y1={own.y}
            x2={x}
            y2={y}
            class={member.isConnected ? "link" : "link broken"}
          />
        )
      )}
      {members.length > 1 && (
        <text x="200" y="160" class={leader === 0 ? "center electing" : "center"}>
          {leader === 0 ? "electing" : `term ${term}`}
        </text>
      )}
      {places.map(({ member, x, y }) => (
        <g
          key={member.id}
          transform={`translate(${x} ${y})`}
          class={`node ${member.isConnected ? "up" : "down"} ${member.role}`}
        >
          {member.isLeader && <circle r="34" class="crown" />}
          <circle r="27" />
          <text y="5">{member.id}</text>
          <text y={member.isLeader ? 50 : 43} class="caption">
            {member.isLeader ? "leader" : member.isConnected ? lagOf(member) : "away"}
          </text>
        </g>
      ))}
    </svg>
  );
}

function lagOf({ lag, role }: Member): string {
  if (lag === undefined) return role === "voter" ? "follower" : role;
  return lag === 0 ? "up to date" : `${count(lag)} behind`;
}

type Act = (argv: Bytes[], done: string) => Promise<void>;

async function add(act: Act): Promise<void> {
  const answer = await askUser({
    title: "Add a node",
    text: "It is a learner until it has caught up. Start it with --join and the address of a " +
      "member.",
    confirm: "Add",
    fields: [{ name: "address", label: "Address of its peer port", placeholder: "10.0.0.4:16379" }],
  });
  if (answer !== undefined) {
    await act(["RAFT.NODE", "ADD", "0", answer.address.trim()], `Added ${answer.address}`);
  }
}

async function snapshot(act: Act): Promise<void> {
  const answer = await askUser({
    title: "Take a snapshot?",
    text: "This node writes its latest data to state.db, and drops the log behind it.",
    confirm: "Take it",
  });
  if (answer !== undefined) await act(["RAFT.SNAPSHOT"], "Snapshot taken");
}

function Members(
  { status: { members, leader, nodeId }, history, act }: {
    readonly status: Status;
    readonly history: History | undefined;
    readonly act: Act;
  },
) {
  const transfer = async ({ id }: Member) => {
    const answer = await askUser({
      title: `Let node ${id} lead?`,
      text: "Writes wait for some milliseconds while the leadership moves.",
      confirm: "Transfer",
    });
    if (answer !== undefined) await act(["RAFT.TRANSFER_LEADER", `${id}`], `Node ${id} leads`);
  };
  const remove = async ({ id, address }: Member) => {
    const answer = await askUser({
      title: `Remove node ${id}?`,
      text: `${address} leaves the cluster. Its data stay on its disk.`,
      confirm: "Remove",
      isDangerous: true,
    });
    if (answer !== undefined) await act(["RAFT.NODE", "REMOVE", `${id}`], `Node ${id} is removed`);
  };
  const newest = Math.max(...members.map(({ knows = 0 }) => knows));
  const knowsLag = members.some(({ lag }) => lag !== undefined);
  return (
    <div class="card scroll">
      <table class="stack">
        <thead>
          <tr>
            <th>Node</th>
            <th>Address</th>
            <th>Role</th>
            {knowsLag && <th class="number">Behind</th>}
            <th class="number">Commands / s</th>
            <th class="number">Memory</th>
            <th class="number">Data</th>
            <th class="number">Free disk</th>
            <th class="number" title="The newest version of the data that the node knows">
              Version
            </th>
            <th>
              <span class="hidden">Actions</span>
            </th>
          </tr>
        </thead>
        <tbody>
          {members.map((member) => {
            const row = member.isConnected ? latest(history, member.id) : undefined;
            const commands = row && row.reads + row.writes + row.others;
            return (
              <tr key={member.id}>
                <td data-label="Node">{member.id}</td>
                <td data-label="Address">{member.address}</td>
                <td data-label="Role">
                  <span
                    class={`pill ${member.isConnected ? member.isLeader ? "good" : "" : "bad"}`}
                  >
                    {member.isConnected ? member.isLeader ? "leader" : member.role : "away"}
                  </span>
                  {member.isDiskFull && <span class="pill warn">disk full</span>}
                  {(member.knows ?? newest) < newest && <span class="pill warn">old release</span>}
                </td>
                {knowsLag && (
                  <td class="number" data-label="Behind">
                    {member.lag === undefined ? "–" : count(member.lag)}
                  </td>
                )}
                <td class="number" data-label="Commands / s">
                  {commands === undefined ? "–" : count(commands)}
                </td>
                <td class="number" data-label="Memory">
                  {row === undefined ? "–" : size(row.memoryBytes)}
                </td>
                <td class="number" data-label="Data">
                  {row === undefined ? "–" : size(row.dataBytes)}
                </td>
                <td class="number" data-label="Free disk">
                  {/* Releases that tell no free space give 0. */}
                  {row === undefined || row.freeBytes === 0 ? "–" : size(row.freeBytes)}
                </td>
                <td class="number" data-label="Version">{member.knows ?? "–"}</td>
                <td class="row end">
                  {leader !== 0 && !member.isLeader && member.role === "voter" &&
                    member.isConnected && (
                    <button
                      type="button"
                      class="quiet admin"
                      onClick={() => void transfer(member)}
                    >
                      Make leader
                    </button>
                  )}
                  {leader !== 0 && members.length > 1 && (
                    <button
                      type="button"
                      class="quiet admin"
                      onClick={() => void remove(member)}
                    >
                      Remove
                    </button>
                  )}
                </td>
              </tr>
            );
          })}
        </tbody>
      </table>
      {!knowsLag && leader !== 0 && leader !== nodeId && (
        <p class="dim">
          {`Node ${leader} leads: its console also shows how far behind the others are.`}
        </p>
      )}
    </div>
  );
}
