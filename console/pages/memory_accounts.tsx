import { sizeText } from "../../src/base/size_text.ts";
import { percent } from "../format.ts";
import { usePolled } from "../hooks.ts";
import { run } from "../server.ts";

const POLL_MS = 5000;
const ACCOUNT = /^account_([a-z]+):(\d+)\s+account_\1_max:(\d+)/gm;

/** The memory budget of the node that serves the page. */
export function MemoryAccounts() {
  const { value: info } = usePolled(() => run(["INFO", "memory"]), POLL_MS);
  const accounts = [...String(info).matchAll(ACCOUNT)];
  if (accounts.length === 0) return null;
  return (
    <section class="card scroll">
      <h2>Memory accounts of this node</h2>
      <table>
        <thead>
          <tr>
            <th>Account</th>
            <th class="number">Used</th>
            <th class="number">Limit</th>
            <th class="number">Share</th>
          </tr>
        </thead>
        <tbody>
          {accounts.map(([, name, bytes, bytesMax]) => (
            <tr key={name}>
              <td>{name}</td>
              <td class="number">{sizeText(Number(bytes))}</td>
              <td class="number">{sizeText(Number(bytesMax))}</td>
              <td class="number">{percent(Number(bytes) / Number(bytesMax))}</td>
            </tr>
          ))}
        </tbody>
      </table>
    </section>
  );
}
