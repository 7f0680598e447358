/** Latencies in milliseconds, in ascending order. */
export interface Curve {
  readonly name: string;
  readonly sortedMs: Float64Array;
}

const [LEFT, RIGHT, TOP, BOTTOM] = [70, 730, 20, 250];
const PERCENTILES = [50, 90, 99, 99.9, 99.99];
const TICKS_MS = [0.1, 1, 10, 100];
const [LOWEST_MS, HIGHEST_MS] = [0.03, 100];
const COLORS = ["#1f6f54", "#b3261e", "#57606a"];
const POINTS = 40;

export function percentileOf(sortedMs: Float64Array, percent: number): number {
  return sortedMs[Math.min(sortedMs.length - 1, Math.floor(sortedMs.length * percent / 100))];
}

/** An SVG image of latency by percentile. Both axes are logarithmic. */
export function plot(curves: readonly Curve[]): string {
  const nines = (percent: number) => -Math.log10(1 - percent / 100);
  const [from, to] = [nines(PERCENTILES[0]), nines(PERCENTILES.at(-1)!)];
  const x = (percent: number) =>
    Math.round(LEFT + (RIGHT - LEFT) * (nines(percent) - from) / (to - from));
  const y = (ms: number) => {
    const share = Math.log(ms / LOWEST_MS) / Math.log(HIGHEST_MS / LOWEST_MS);
    return Math.round(BOTTOM - (BOTTOM - TOP) * Math.max(0, Math.min(1, share)));
  };
  const percents = Array.from(
    { length: POINTS + 1 },
    (_, at) => 100 - 100 * 10 ** -(from + (to - from) * at / POINTS),
  );
  const elements = [
    "<title>Latency of reads by percentile</title>",
    '<rect width="760" height="285" rx="8" fill="#fff" />',
    ...PERCENTILES.flatMap((percent) => [
      `<path d="M${x(percent)} ${TOP}V${BOTTOM}" stroke="#d8dee4" />`,
      `<text x="${x(percent)}" y="${BOTTOM + 22}" text-anchor="middle">p${percent}</text>`,
    ]),
    ...TICKS_MS.flatMap((ms) => [
      `<path d="M${LEFT} ${y(ms)}H${RIGHT}" stroke="#d8dee4" />`,
      `<text x="${LEFT - 8}" y="${y(ms) + 5}" text-anchor="end">${ms} ms</text>`,
    ]),
    ...curves.flatMap(({ name, sortedMs }, at) => {
      const points = percents.map((each) => `${x(each)},${y(percentileOf(sortedMs, each))}`);
      return [
        `<polyline points="${points.join(" ")}" fill="none" stroke="${
          COLORS[at]
        }" stroke-width="2" />`,
        `<text x="${LEFT + 12}" y="${TOP + 22 + 20 * at}" fill="${COLORS[at]}">${name}</text>`,
      ];
    }),
  ];
  const size = 'viewBox="0 0 760 285" width="760" height="285"';
  const font = 'font-family="sans-serif" font-size="14"';
  const body = elements.map((element) => `  ${element}\n`).join("");
  return `<svg xmlns="http://www.w3.org/2000/svg" ${size} ${font}>\n${body}</svg>\n`;
}
