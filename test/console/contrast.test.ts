import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { ROOT } from "../system/harness.ts";

const STYLE = readFileSync(join(ROOT, "console/style.css"), "utf8");

/** The colours of a theme, as the style names them. */
function coloursOf(selector: string): ReadonlyMap<string, string> {
  const block = STYLE.slice(STYLE.indexOf(`${selector} {`)).split("}")[0];
  return new Map([...block.matchAll(/--([\w-]+): (#[0-9a-f]{3,6});/g)].map(([, name, hex]) => [
    name,
    hex.length === 4 ? hex.replace(/[0-9a-f]/g, "$&$&") : hex,
  ]));
}

/** Relative luminance, as WCAG 2.2 defines it. */
function luminance(hex: string): number {
  const [r, g, b] = [1, 3, 5].map((at) => {
    const share = parseInt(hex.slice(at, at + 2), 16) / 255;
    return share <= 0.04045 ? share / 12.92 : ((share + 0.055) / 1.055) ** 2.4;
  });
  return 0.2126 * r + 0.7152 * g + 0.0722 * b;
}

function contrast(a: string, b: string): number {
  const [light, dark] = [luminance(a), luminance(b)].sort((x, y) => y - x);
  return (light + 0.05) / (dark + 0.05);
}

/** Text needs 4.5, the edges of fields and lines in charts 3 (WCAG 2.2, AA). */
const PAIRS: readonly (readonly [colours: string, grounds: string, least: number])[] = [
  ["text dim accent bad warn good", "page card soft", 4.5],
  ["on-accent", "accent", 4.5],
  ["page", "text", 4.5],
  // The types of keys, also of a chosen one.
  ["line-1 line-2 line-3 line-4 line-5 line-6", "card soft", 4.5],
  ["field", "card page", 3],
];

for (const selector of [":root", ':root[data-theme="dark"]']) {
  test(`colours of ${selector} can be distinguished`, () => {
    const colours = coloursOf(selector);
    const weak = PAIRS.flatMap(([names, grounds, least]) =>
      names.split(" ").flatMap((name) =>
        grounds.split(" ").flatMap((ground) => {
          const ratio = contrast(colours.get(name)!, colours.get(ground)!);
          return ratio < least ? [`${name} on ${ground}: ${ratio.toFixed(2)}`] : [];
        })
      )
    );
    expect(weak).toEqual([]);
  });
}
