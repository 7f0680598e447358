import type { ContainerCommand, DataCommand, LocalCommand } from "./command.ts";

/** Runs a command on the connection or the node. */
export type LocalRun = LocalCommand["run"];

/** The optional fields of a local command's entry. */
export type LocalTraits = Omit<LocalCommand, "name" | "arity" | "path" | "run">;

/**
 * The traits of a command that runs when earlier ones are answered: see `LocalCommand.runsInTurn`.
 */
export const IN_TURN: LocalTraits = { runsInTurn: true };

/** A local subcommand. Its name is without the container's. */
export type Subcommand = readonly [
  name: string,
  arity: number,
  run: LocalRun,
  traits?: LocalTraits,
];

/** Defines a command on the connection or the node. */
export function localCommand(
  name: string,
  arity: number,
  run: LocalRun,
  traits: LocalTraits = {},
): LocalCommand {
  return { name, arity, path: "local", run, ...traits };
}

/** Defines a container. The names of its subcommands have the form "container|subcommand". */
export function container(
  name: string,
  subcommands: readonly (DataCommand | LocalCommand)[],
): ContainerCommand {
  const byName = new Map(subcommands.map((each) => [each.name.slice(name.length + 1), each]));
  return { name, arity: -2, path: "container", subcommands: byName };
}

/** Defines a container of local subcommands. `more` adds subcommands that are defined already. */
export function localContainer(
  name: string,
  subcommands: readonly Subcommand[],
  more: readonly (DataCommand | LocalCommand)[] = [],
): ContainerCommand {
  const local = subcommands.map(([subcommand, arity, run, traits]) =>
    localCommand(`${name}|${subcommand}`, arity, run, traits)
  );
  return container(name, [...local, ...more]);
}
