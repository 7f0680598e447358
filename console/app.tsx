import type { ComponentType } from "preact";
import { useEffect, useState } from "preact/hooks";
import { Dialogs } from "./dialogs.tsx";
import { useCluster } from "./cluster_status.ts";
import { attempt, connection, useRoute } from "./hooks.ts";
import { Backups } from "./pages/backups.tsx";
import { Cluster } from "./pages/cluster.tsx";
import { Data } from "./pages/data.tsx";
import { Live } from "./pages/live.tsx";
import { Now } from "./pages/now.tsx";
import { Prompt } from "./pages/prompt.tsx";
import { showRights } from "./rights.ts";
import { SignIn } from "./sign_in.tsx";
import { Undo } from "./undo.tsx";

const PAGES: readonly (readonly [path: string, title: string, page: ComponentType])[] = [
  ["/cluster", "Cluster", Cluster],
  ["/now", "Now", Now],
  ["/data", "Data", Data],
  ["/prompt", "Prompt", Prompt],
  ["/live", "Live", Live],
  ["/backups", "Backups", Backups],
];

/** The console: navigation, and the page that the address names. */
export function App() {
  const route = useRoute();
  const [problem, setProblem] = useState<"token" | "offline" | undefined>();
  useEffect(() => {
    connection.tell = setProblem;
  }, []);
  useEffect(() => {
    if (problem === undefined) attempt(showRights).catch(() => {});
  }, [problem]);
  const [path, title, Page] = PAGES.find(([each]) => route.startsWith(each)) ?? PAGES[0];
  useEffect(() => {
    document.title = `${title} · Balsa`;
  }, [title]);
  return (
    <>
      <button type="button" class="skip" onClick={() => document.getElementById("main")?.focus()}>
        Skip to the page
      </button>
      <nav class="pages" aria-label="Pages">
        <a class="brand" href="#/cluster">
          <img src="/console/icon.svg" alt="" width="24" height="24" />
          <span>Balsa</span>
        </a>
        {PAGES.map(([each, name]) => (
          <a key={each} href={`#${each}`} aria-current={each === path ? "page" : undefined}>
            {name === "Live"
              ? (
                <>
                  <span class="long">Slow and live</span>
                  <span class="short">Live</span>
                </>
              )
              : name}
          </a>
        ))}
        <Theme />
      </nav>
      <main id="main" tabIndex={-1}>
        {problem === "offline" && (
          <p class="banner bad" role="alert">
            This node does not answer. The page goes on when it is back; another node has a console
            too.
          </p>
        )}
        {problem === undefined && path !== "/cluster" && <HealthWatch />}
        {problem === "token" ? <SignIn onDone={() => setProblem(undefined)} /> : <Page />}
      </main>
      <Undo />
      <Dialogs />
    </>
  );
}

/** Shows the worst problem on the other pages, if it is critical. */
function HealthWatch() {
  const worst = useCluster(30_000).value?.problems[0];
  if (worst?.severity !== "critical") return null;
  return (
    <p class="banner bad" role="alert">
      {`Critical: ${worst.message}. `}
      <a href="#/cluster">See the cluster</a>
    </p>
  );
}

const THEMES = ["auto", "light", "dark"];

/** Light, dark, or as the system has it. */
function Theme() {
  const [theme, setTheme] = useState(localStorage.getItem("balsa.theme") ?? "auto");
  useEffect(() => {
    localStorage.setItem("balsa.theme", theme);
    const isDark = matchMedia("(prefers-color-scheme: dark)");
    const apply = () => {
      const ofSystem = isDark.matches ? "dark" : "light";
      document.documentElement.dataset.theme = theme === "auto" ? ofSystem : theme;
    };
    apply();
    isDark.addEventListener("change", apply);
    return () => isDark.removeEventListener("change", apply);
  }, [theme]);
  const next = THEMES[(THEMES.indexOf(theme) + 1) % THEMES.length];
  return (
    <button
      type="button"
      class="quiet theme"
      onClick={() => setTheme(next)}
      title={`Colours: ${theme}`}
      aria-label={`Colours: ${theme}`}
    >
      {theme === "auto" ? "◐" : theme === "light" ? "○" : "●"}
      <span>{theme === "auto" ? " Auto" : theme === "light" ? " Light" : " Dark"}</span>
    </button>
  );
}
