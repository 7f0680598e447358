import { useEffect, useState } from "preact/hooks";
import type { Bytes } from "../bytes.ts";
import {
  type ClusterStatus as Status,
  consoleOf,
  type Member,
  useCluster,
} from "../cluster_status.ts";
import { askUser } from "../dialogs.tsx";
import { sizeText } from "../../src/base/size_text.ts";
import { count, counted, dateAndTime } from "../format.ts";
import { messageOf } from "../hooks.ts";
import { afterAddition, afterRemoval, quorumOf } from "../majority.ts";
import { Fact, PendingPage } from "../parts.tsx";
import { HealthPill, Problems } from "../problems.tsx";
import { offlineSince, run } from "../server.ts";
import { may } from "../session.ts";
import { useShared } from "../shared.ts";
import { type History, latest, useHistory } from "../history.ts";
import { Shards } from "./shards.tsx";

/** How long the outcome of an action is shown. */
const OUTCOME_MS = 15_000;

/** The page that shows the leader, the members and the progress of each node. */
export function Cluster() {
  const { value: status, error, again } = useCluster();
  const { value: history } = useHistory();
  const isStale = useShared(offlineSince) !== undefined || error !== "";
  const [outcome, setOutcome] = useState({ text: "", isBad: false });
  useEffect(() => {
    if (outcome.text === "") return;
    const timer = setTimeout(() => setOutcome({ text: "", isBad: false }), OUTCOME_MS);
    return () => clearTimeout(timer);
  }, [outcome]);
  const act = async (argv: Bytes[], done: string) => {
    try {
      const reply = await run(argv);
      const text = typeof reply === "number" ? `${done}: index ${reply}` : done;
      setOutcome({ text, isBad: false });
    } catch (problem) {
      setOutcome({ text: messageOf(problem), isBad: true });
    }
    again();
  };
  if (status === undefined) {
    return <PendingPage title="Cluster" error={error} />;
  }
  const { leader, nodeId, members } = status;
  const own = latest(history, nodeId);
  const { voters, majority } = quorumOf(members);
  const known = (text: string) => isStale ? "unknown" : text;
  return (
    <>
      <header>
        <h1>Cluster</h1>
        {!isStale
          ? <HealthPill problems={status.problems} />
          : <span class="pill warn">Health unknown</span>}
      </header>
      {outcome.text !== "" && (
        <p class={`banner ${outcome.isBad ? "bad" : ""}`} role="status">{outcome.text}</p>
      )}
      {!isStale && <Problems problems={status.problems} />}
      {!isStale && status.isSharded && <Shards />}
      <div class="split">
        <section class="card" aria-label="Picture of the cluster">
          <Picture status={status} isStale={isStale} />
          {members.length === 1 && <Alone address={members[0].address} />}
        </section>
        <section class="card">
          <dl class="facts">
            <Fact name="Leader">{known(leader === 0 ? "none" : `node ${leader}`)}</Fact>
            <Fact name="This node">{`${nodeId}, ${known(status.role.replace("_", "-"))}`}</Fact>
            <Fact name="Nodes up">
              {known(
                `${members.filter(({ isConnected }) => isConnected).length} of ${members.length}`,
              )}
            </Fact>
            <Fact name="Majority">{known(`${majority} of ${counted(voters, "voter")}`)}</Fact>
            <Fact name="Keys">{own === undefined ? "–" : count(own.keys)}</Fact>
            <Fact name="Data">{own === undefined ? "–" : sizeText(own.dataBytes)}</Fact>
            <Fact name="Term">{known(count(status.term))}</Fact>
            <Fact name="Commit index">{known(count(status.commit))}</Fact>
            <Fact name="Applied index">{known(count(status.applied))}</Fact>
            {status.durability !== undefined && (
              <>
                <Fact name="Durability">{known(status.durability.level)}</Fact>
                <Fact name="Write path">{known(status.durability.path)}</Fact>
                <Fact name="Oldest unsynced write">
                  {known(`${count(status.durability.unsyncedMs)} ms`)}
                </Fact>
              </>
            )}
            <Fact name="Last verification">
              {known(
                status.verification === undefined
                  ? "none yet"
                  : `${status.verification.result}, ${dateAndTime(status.verification.timeMs)}`,
              )}
            </Fact>
            <Fact name="Snapshot index">
              {known(status.snapshotIndex === 0 ? "none yet" : count(status.snapshotIndex))}
            </Fact>
          </dl>
          <div class="row">
            {leader !== 0 && !isStale && may("members") && (
              <button
                type="button"
                class="quiet"
                onClick={() => void add(members, act)}
              >
                Add a node
              </button>
            )}
            {!isStale && may("snapshot") && (
              <button
                type="button"
                class="quiet"
                onClick={() => void snapshot(act)}
              >
                Take a snapshot
              </button>
            )}
          </div>
        </section>
      </div>
      <Members status={status} history={history} isStale={isStale} act={act} />
    </>
  );
}

/** Tells a single node's user how to add nodes. Other machines cannot reach a loopback address. */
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

/** Draws the nodes in a circle. The leader has a ring, and lines show the connections. */
function Picture(
  { status: { members, leader, term, nodeId }, isStale }: {
    readonly status: Status;
    readonly isStale: boolean;
  },
) {
  const angle = (i: number) => 2 * Math.PI * i / members.length - Math.PI / 2;
  const radius = members.length === 1 ? 0 : 110;
  const positions = members.map((member, i) => ({
    member,
    x: 200 + radius * 1.35 * Math.cos(angle(i)),
    y: 160 + radius * Math.sin(angle(i)),
  }));
  const top = Math.min(...positions.map(({ y }) => y)) - 45;
  const height = Math.max(...positions.map(({ y }) => y)) + 65 - top;
  const own = positions.find(({ member }) => member.id === nodeId);
  const others = positions.filter(({ member }) => member.id !== nodeId && member.isConnected);
  const summary = isStale
    ? "The state is unknown"
    : leader === 0
    ? "No leader"
    : `Node ${leader} leads`;
  return (
    <svg
      viewBox={`0 ${top} 400 ${height}`}
      class="picture"
      role="img"
      aria-label={`${summary}${isStale ? "" : `, term ${term}`}`}
    >
      {!isStale && others.flatMap((a, i) =>
        others.slice(i + 1).map((b) => (
          <line
            key={`${a.member.id} ${b.member.id}`}
            x1={a.x}
            y1={a.y}
            x2={b.x}
            y2={b.y}
            class="unseen"
          >
            <title>This node does not see the connections between other nodes.</title>
          </line>
        ))
      )}
      {positions.map(({ member, x, y }) =>
        own !== undefined && !isStale && member.id !== nodeId && (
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
      {members.length > 1 && !isStale && (
        <text x="200" y="160" class={leader === 0 ? "center electing" : "center"}>
          {leader === 0 ? "electing" : `term ${term}`}
        </text>
      )}
      {positions.map(({ member, x, y }) => (
        <g
          key={member.id}
          transform={`translate(${x} ${y})`}
          class={`node ${isStale ? "unknown" : member.isConnected ? "up" : "down"} ${member.role}`}
        >
          {member.isLeader && !isStale && <circle r="34" class="crown" />}
          <circle r="27" />
          <text y="5">{member.id}</text>
          <text y={member.isLeader ? 50 : 43} class="caption">
            {isStale
              ? "unknown"
              : !member.isConnected
              ? "down"
              : member.isLeader
              ? "leader"
              : lagOf(member)}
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

async function add(members: readonly Member[], act: Act): Promise<void> {
  const answer = await askUser({
    title: "Add a node",
    text: "Start it with --join and the address of a member. It is a learner until it has " +
      `caught up, and then votes. ${afterAddition(members)}`,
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
    text: "This node writes its latest data to state.db, and compacts its log.",
    confirm: "Take it",
  });
  if (answer !== undefined) await act(["RAFT.SNAPSHOT"], "Snapshot taken");
}

function Role({ member: { isConnected, isLeader, role } }: { readonly member: Member }) {
  if (!isConnected) return <span class="pill bad">down</span>;
  return <span class={`pill ${isLeader ? "good" : ""}`}>{isLeader ? "leader" : role}</span>;
}

function Members(
  { status: { members, leader, nodeId }, history, isStale, act }: {
    readonly isStale: boolean;
    readonly status: Status;
    readonly history: History | undefined;
    readonly act: Act;
  },
) {
  const transfer = async ({ id }: Member) => {
    const answer = await askUser({
      title: `Let node ${id} lead?`,
      text:
        "Writes wait for some milliseconds while the leadership moves. The majority stays the same.",
      confirm: "Transfer",
    });
    if (answer !== undefined) await act(["RAFT.TRANSFER_LEADER", `${id}`], `Node ${id} leads`);
  };
  const remove = async ({ id, address }: Member) => {
    const answer = await askUser({
      title: `Remove node ${id}?`,
      text: `${address} leaves the cluster. Its data stay on its disk. ${
        afterRemoval(members, id)
      }`,
      confirm: "Remove",
      isDangerous: true,
    });
    if (answer !== undefined) await act(["RAFT.NODE", "REMOVE", `${id}`], `Node ${id} is removed`);
  };
  const newest = Math.max(...members.map(({ knows = 0 }) => knows));
  const canAct = leader !== 0 && !isStale;
  const knowsLag = !isStale && members.some(({ lag }) => lag !== undefined);
  return (
    <div class="card scroll">
      <table class="stack">
        <thead>
          <tr>
            <th>Node</th>
            <th>Address</th>
            <th>Role</th>
            {knowsLag && <th class="number">Lag</th>}
            <th class="number">Commands / s</th>
            <th class="number">Memory</th>
            <th class="number">Data</th>
            <th class="number">Free disk</th>
            <th>Version</th>
            <th>
              <span class="hidden">Actions</span>
            </th>
          </tr>
        </thead>
        <tbody>
          {members.map((member) => {
            const row = member.isConnected ? latest(history, member.id) : undefined;
            const href = member.id === nodeId ? undefined : consoleOf(member);
            const commands = row && row.reads + row.writes + row.others;
            return (
              <tr key={member.id}>
                <td data-label="Node">
                  {href === undefined
                    ? member.id
                    : <a href={href} title="Open its console">{member.id}</a>}
                </td>
                <td data-label="Address">{member.address}</td>
                <td data-label="Role">
                  {isStale ? <span class="pill warn">unknown</span> : <Role member={member} />}
                  {member.isDiskFull && <span class="pill warn">disk full</span>}
                  {(member.knows ?? newest) < newest && <span class="pill warn">old release</span>}
                </td>
                {knowsLag && (
                  <td class="number" data-label="Lag">
                    {member.lag === undefined ? "–" : count(member.lag)}
                  </td>
                )}
                <td class="number" data-label="Commands / s">
                  {commands === undefined ? "–" : count(commands)}
                </td>
                <td class="number" data-label="Memory">
                  {row === undefined ? "–" : sizeText(row.memoryBytes)}
                </td>
                <td class="number" data-label="Data">
                  {row === undefined ? "–" : sizeText(row.dataBytes)}
                </td>
                <td class="number" data-label="Free disk">
                  {row === undefined || row.freeBytes === 0 ? "–" : sizeText(row.freeBytes)}
                </td>
                <td data-label="Version">{member.release ?? "–"}</td>
                <td class="row end wraps">
                  {canAct && may("transfer") && !member.isLeader && member.role === "voter" &&
                    member.isConnected && (
                    <button
                      type="button"
                      class="quiet"
                      onClick={() => void transfer(member)}
                    >
                      Make leader
                    </button>
                  )}
                  {canAct && may("members") && members.length > 1 && (
                    <button
                      type="button"
                      class="quiet"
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
      {!knowsLag && canAct && leader !== nodeId && (
        <p class="dim">
          {`Node ${leader} leads: its console also shows how far behind the others are.`}
        </p>
      )}
    </div>
  );
}
