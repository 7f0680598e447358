// Steps on the page of a key.
import type { Page } from "playwright-core";
import { answer, dialogOf, press } from "./browser.ts";

export function pathOf(key: string): string {
  return `/data/0/${encodeURIComponent(key)}`;
}

export async function show(page: Page, key: string): Promise<void> {
  await page.evaluate(`location.hash = ${JSON.stringify(pathOf(key))}`);
  await page.getByRole("heading", { name: key, exact: true }).waitFor();
  await loaded(page);
}

export function loaded(page: Page): Promise<void> {
  return page.getByRole("button", { name: "Delete", exact: true }).click({ trial: true });
}

/** Waits for the message about a change, and for the key to be read again. */
export async function done(page: Page, text: string): Promise<void> {
  await page.locator(".undo").getByText(text).waitFor();
  await page.locator("[aria-busy=true]").first().waitFor({ state: "detached" });
}

export async function undo(page: Page): Promise<void> {
  await press(page, "Undo");
  await done(page, "Undone");
}

export async function conflict(page: Page): Promise<void> {
  await dialogOf(page).getByText("Nothing was written").waitFor();
  await answer(page, "Close");
  await page.locator("[aria-busy=true]").first().waitFor({ state: "detached" });
}
