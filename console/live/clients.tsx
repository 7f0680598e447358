import { shown } from "../bytes.ts";
import { askUser, reporting } from "../dialogs.tsx";
import { sizeText } from "../../src/base/size_text.ts";
import { duration } from "../format.ts";
import { usePolled } from "../hooks.ts";
import { Pending } from "../parts.tsx";
import { run } from "../server.ts";
import { may } from "../session.ts";

/** The clients that are connected to this node. */
export function Clients() {
  const { value, error, again } = usePolled(() => run(["CLIENT", "LIST"]), 5000);
  const clients = shown(String(value ?? "")).split("\n").filter(Boolean)
    .map((line) => new Map(line.split(" ").map((pair) => pair.split("=", 2) as [string, string])));
  const kill = async (id: string, address: string) => {
    const answer = await askUser({
      title: `Disconnect ${address}?`,
      text: "Most clients connect again by themselves.",
      confirm: "Disconnect",
      isDangerous: true,
    });
    if (answer === undefined) return;
    await reporting("Not disconnected", async () => {
      if (await run(["CLIENT", "KILL", "ID", id]) === 0) throw new Error("The client has left.");
    });
    again();
  };
  if (value === undefined) return <Pending error={error} />;
  return (
    <div class="card scroll">
      <h2>Clients of this node</h2>
      {error !== "" && <p class="error" role="alert">{error}</p>}
      <table class="stack">
        <thead>
          <tr>
            <th>Address</th>
            <th>Name</th>
            <th>User</th>
            <th class="number">Age</th>
            <th class="number">Idle</th>
            <th>Last command</th>
            <th class="number">Buffers</th>
            <th>
              <span class="hidden">Actions</span>
            </th>
          </tr>
        </thead>
        <tbody>
          {clients.map((client) => {
            const [id = "", address = ""] = [client.get("id"), client.get("addr")];
            return (
              <tr key={id}>
                <td data-label="Address">{address}</td>
                <td data-label="Name">{client.get("name") || client.get("lib-name") || "–"}</td>
                <td data-label="User">{client.get("user")}</td>
                <td data-label="Age" class="number">
                  {duration(Number(client.get("age")) * 1000)}
                </td>
                <td data-label="Idle" class="number">
                  {duration(Number(client.get("idle")) * 1000)}
                </td>
                <td data-label="Last command">{client.get("cmd")}</td>
                <td data-label="Buffers" class="number">
                  {sizeText(Number(client.get("tot-mem")))}
                </td>
                <td class="end">
                  {may("disconnect") && (
                    <button
                      type="button"
                      class="quiet"
                      onClick={() => void kill(id, address)}
                    >
                      Disconnect
                    </button>
                  )}
                </td>
              </tr>
            );
          })}
        </tbody>
      </table>
      {clients.length === 0 && <p class="dim">No client is connected.</p>}
    </div>
  );
}
