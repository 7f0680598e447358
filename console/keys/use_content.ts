import { useLayoutEffect } from "preact/hooks";
import { type Read, useRead } from "../hooks.ts";
import type { Condition } from "./edit.ts";
import type { ViewProps } from "./key_view.tsx";

/** Reads what a view shows, again for each version, and reports it as what the user saw. */
export function useContent<Content extends { readonly seen: readonly Condition[] }>(
  { version, saw }: ViewProps,
  read: () => Promise<Content>,
  inputs: readonly unknown[] = [],
): Read<Content> {
  const content = useRead(read, [version, ...inputs]);
  const { value, error } = content;
  useLayoutEffect(() => {
    if (!content.isReading) saw(error === "" ? value?.seen ?? [] : []);
  }, [value, error, content.isReading]);
  return content;
}
