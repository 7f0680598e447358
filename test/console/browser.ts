import { afterAll, afterEach, beforeAll, expect } from "bun:test";
import { type Browser, chromium, type Locator, type Page } from "playwright-core";
import { buildConsole } from "../../console/build.ts";
import type { ClusterNode } from "../system/cluster/cluster.ts";

const WAIT_MS = 60_000;
/** Chromium looks for its maker's servers unless it is told not to. */
const QUIET = [
  "--disable-quic",
  "--disable-background-networking",
  "--disable-component-update",
  "--disable-sync",
];

export interface PageOptions {
  /** The token with which the page is signed in. */
  readonly token?: string;
  readonly width?: number;
  /** The URL of a reverse proxy, in place of the node's. Any certificate is accepted. */
  readonly proxy?: string;
}

export type OpenPage = (httpPort: number, path: string, options?: PageOptions) => Promise<Page>;

/**
 * Starts a browser for the tests of a group. Pages are closed after each test, which fails if one
 * of them had an uncaught error.
 */
export function useBrowser(): OpenPage {
  let browser: Browser;
  const pages: Page[] = [];
  const errors: string[] = [];
  beforeAll(async () => {
    await buildConsole();
    // The headless shell is Chromium without tabs and toolbars, which cost a second for each page.
    const executablePath = Bun.which("chromium-headless-shell") ?? Bun.which("chromium")!;
    browser = await chromium.launch({ executablePath, args: QUIET, timeout: 60_000 });
  }, 90_000);
  afterEach(async () => {
    await Promise.all(pages.splice(0).map((page) => page.close()));
    expect(errors.splice(0)).toEqual([]);
  });
  afterAll(() => browser.close());
  return async (httpPort, path, { token, width = 1200, proxy } = {}) => {
    const page = await browser.newPage({
      viewport: { width, height: 900 },
      ignoreHTTPSErrors: proxy !== undefined,
    });
    pages.push(page);
    page.setDefaultTimeout(WAIT_MS);
    page.on("pageerror", ({ message }) => errors.push(message));
    page.on("dialog", (dialog) => errors.push(`a dialog: ${dialog.message()}`));
    await page.goto(`${proxy ?? `http://127.0.0.1:${httpPort}`}/console#${path}`);
    if (token !== undefined) {
      await page.getByLabel("Token").fill(token);
      await page.keyboard.press("Enter");
      await page.getByRole("button", { name: "Sign out" }).waitFor();
    }
    return page;
  };
}

/** The port of a node that was started with `--http-port auto`. */
export function httpPortOf(node: ClusterNode): number {
  return Number([...node.output.matchAll(/http:\/\/127\.0\.0\.1:(\d+)/gi)].at(-1)?.[1]);
}

/**
 * The open dialog. It may open long after the click that asks for it, so its fields and buttons are
 * looked up here: the page may have others of the same name.
 */
export function dialogOf(page: Page): Locator {
  return page.locator("dialog[open]");
}

/** Waits for a dialog, and clicks its button of this name. */
export function answer(page: Page, name: string): Promise<void> {
  return pressIn(dialogOf(page), name);
}

/** Waits until no dialog is open, and clicks a button of the page, or of the row that has a text. */
export function press(page: Page, name: string, row?: string): Promise<void> {
  const body = page.locator("body:not(:has(dialog[open]))");
  return pressIn(row === undefined ? body : body.getByRole("row").filter({ hasText: row }), name);
}

/** Clicks the button of this name in a part of the page. */
export function pressIn(scope: Locator, name: string): Promise<void> {
  return scope.getByRole("button", { name, exact: true }).click();
}
