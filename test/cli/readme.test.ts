import { describe, expect, test } from "bun:test";
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path/posix";
import { fileURLToPath } from "node:url";
import { describe as describeFlag } from "../../cli/flags.ts";
import { SERVE_FLAG_GROUPS, SERVE_FLAGS } from "../../cli/serve/flags.ts";
import { FAMILIES } from "../../src/server/metrics/metric_families.ts";
import { repositoryFiles } from "../repository.ts";

function page(path: string): string {
  return readFileSync(fileURLToPath(new URL(`../../${path}`, import.meta.url).href), "utf8");
}

/** Returns the rows of a page's tables. Cells are trimmed, as deno fmt may have padded them. */
function rowsOf(path: string): string[][] {
  return page(path).split("\n")
    .filter((line) => line.startsWith("|"))
    .map((line) => line.split(/(?<!\\)\|/).slice(1, -1).map((cell) => cell.trim()));
}

/** Returns the anchors of a page's headings. */
function anchorsOf(path: string): string[] {
  return [...page(path).matchAll(/^#+ (.*)$/gm)]
    .map(([, heading]) => heading.toLowerCase().replace(/[^\w -]/g, "").replaceAll(" ", "-"));
}

describe("the documentation", () => {
  test("its table of flags is that of the program", () => {
    const expected = Object.values(SERVE_FLAG_GROUPS).flat().map((name) => {
      const flag = SERVE_FLAGS[name];
      const placeholder = flag.kind.placeholder.replaceAll("|", "\\|");
      return [`\`--${name}${placeholder ? " " + placeholder : ""}\``, describeFlag(flag)];
    });
    const rows = rowsOf("docs/configuration.md");
    expect(rows.filter(([first]) => first.startsWith("`--"))).toEqual(expected);
  });

  test("its table of dependencies is that of the package", () => {
    const sources = repositoryFiles().filter((path) => /^(src|cli)\//.test(path))
      .flatMap((path) => page(path).match(/(from |import\()"[^.][^"\n]*"/g) ?? []).join("\n");
    const { devDependencies, peerDependencies } = JSON.parse(page("package.json"));
    const isUsed = (name: string) => new RegExp(`"${name}["/]`).test(sources);
    const names = [
      ...Object.keys(devDependencies).filter(isUsed),
      ...Object.keys(peerDependencies),
    ];
    const listed = rowsOf("docs/internals/development.md").map(([first]) => first)
      .filter((first) =>
        /^`[@a-z]/.test(first) && page("package.json").includes(first.replaceAll("`", '"') + ":")
      );
    expect(listed.sort()).toEqual(names.map((name) => `\`${name}\``).sort());
  });

  test("its table of metrics is that of the program", () => {
    const listed = rowsOf("docs/metrics.md").filter(([first]) => /^`balsa_\w+`$/.test(first))
      .map(([name, type]) => `${name} ${type}`);
    expect(listed.sort()).toEqual(FAMILIES.map(({ name, type }) => `\`${name}\` ${type}`).sort());
  });

  test("its alerts use only metrics that exist", () => {
    const ofProxy = page("docs/proxy.md").split("`balsa_proxy_…`")[1].split("\n\n")[0]
      .match(/(?<=`)\w+(?=`)/g)!.map((suffix) => `balsa_proxy_${suffix}`);
    const names = new Set([...FAMILIES.map(({ name }) => name), ...ofProxy]);
    const used = page("docs/metrics.md").match(/\bbalsa_\w+/g) ?? [];
    expect(used.filter((name) => !names.has(name.replace(/_(bucket|count|sum)$/, "")))).toEqual([]);
  });

  test("its links lead to headings", () => {
    const names = readdirSync(fileURLToPath(new URL("../../docs", import.meta.url).href), {
      recursive: true,
      encoding: "utf8",
    });
    const pages = names.filter((name) => name.endsWith(".md")).map((name) => `docs/${name}`);
    const broken = ["README.md", "CHANGELOG.md", ...pages].flatMap((path) =>
      [...page(path).matchAll(/\]\(([^)#:]*)#([^)]+)\)/g)]
        .filter(([, target, anchor]) =>
          !anchorsOf(target === "" ? path : join(dirname(path), target)).includes(anchor)
        )
        .map(([link]) => `${path}: ${link}`)
    );
    expect(broken).toEqual([]);
  });

  test("its links lead to files, also within the npm package", () => {
    const globs = ["README.md", "LICENSE", ...JSON.parse(page("package.json")).files]
      .map((pattern) => new Bun.Glob(`${pattern}{,/**}`));
    const isPacked = (path: string) => globs.some((glob) => glob.match(path));
    const pages = repositoryFiles().filter((path) => path.endsWith(".md"));
    const broken = pages.flatMap((path) =>
      [...page(path).matchAll(/\]\(([^)#:]+)(#[^)]*)?\)/g)]
        .map(([, target]) => join(dirname(path), target))
        .filter((target) =>
          (isPacked(path) && !isPacked(target)) ||
          !existsSync(fileURLToPath(new URL(`../../${target}`, import.meta.url).href))
        )
        .map((target) => `${path}: ${target}`)
    );
    expect(broken).toEqual([]);
  });
});
