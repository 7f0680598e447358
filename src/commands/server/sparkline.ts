import { maxOf, minOf } from "../../base/arrays.ts";

/** A value in a graph, with its label, which is written downwards below it. */
export interface GraphPoint {
  readonly value: number;
  readonly label: string;
}

/** The columns of a graph. More points continue in another graph below. */
const COLUMNS = 80;
const ROWS = 4;
/** The characters for the top of a column, from low to high. Bars fill the column below. */
const TOPS = "_o#";
const STEPS = ROWS * TOPS.length;

/** Draws the points as Redis does. Each line has a line end. */
export function sparkline(points: readonly GraphPoint[]): string {
  const values = points.map(({ value }) => value);
  const min = minOf(values);
  const range = maxOf(values) - min || 1;
  const stepOf = ({ value }: GraphPoint) =>
    Math.min(STEPS - 1, Math.trunc((value - min) * STEPS / range));
  const graphs: string[] = [];
  for (let from = 0; from < points.length; from += COLUMNS) {
    graphs.push(graphOf(points.slice(from, from + COLUMNS), stepOf));
  }
  return graphs.join("\n");
}

function graphOf(points: readonly GraphPoint[], stepOf: (point: GraphPoint) => number): string {
  const lines: string[] = [];
  for (let row = ROWS - 1; row >= 0; row--) {
    lines.push(points.map((point) => cell(stepOf(point) - row * TOPS.length)).join(""));
  }
  lines.push(" ".repeat(points.length));
  const labelLength = maxOf(points.map(({ label }) => label.length));
  for (let at = 0; at < labelLength; at++) {
    lines.push(points.map(({ label }) => label[at] ?? " ").join(""));
  }
  return lines.map((line) => `${line}\n`).join("");
}

/**
 * The character of a column in one row. `height`: how far the column reaches into the row, in
 * steps.
 */
function cell(height: number): string {
  if (height < 0) return " ";
  return TOPS[height] ?? "|";
}
