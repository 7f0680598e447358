import type { Problem } from "./cluster_status.ts";

/** The number of problems, in the color of the worst. */
export function HealthPill({ problems }: { readonly problems: readonly Problem[] }) {
  if (problems.length === 0) return <span class="pill good">Healthy</span>;
  const text = problems.length === 1 ? "1 problem" : `${problems.length} problems`;
  return <span class={`pill ${classOf(problems[0])}`}>{text}</span>;
}

/** The problems that the node reports, each with its remedy. */
export function Problems({ problems }: { readonly problems: readonly Problem[] }) {
  if (problems.length === 0) return null;
  return (
    <ul class="card problems" aria-label="Problems" aria-live="polite">
      {problems.map((problem, i) => (
        <li key={i}>
          <span class={`pill ${classOf(problem)}`}>{problem.severity}</span>
          <div>
            <strong>{problem.message}</strong>
            <div class="dim">
              {problem.remedy} <code>{problem.code}</code>
            </div>
          </div>
        </li>
      ))}
    </ul>
  );
}

function classOf({ severity }: Problem): string {
  return severity === "critical" ? "bad" : "warn";
}
