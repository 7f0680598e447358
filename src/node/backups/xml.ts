import { setImmediate } from "node:timers/promises";
import { parseXml, XmlElement } from "@rgrove/parse-xml";

/** S3 writes the control characters of object names as references, which XML 1.0 forbids. */
const CONTROL_REFERENCE = /&#(?:x0*1?[0-9a-f]|0*(?:[12]?\d|3[01]));/gi;

/** The length of XML that is parsed without yielding. It takes about a millisecond. */
const SLICE_CHARS = 16 * 1024;
const PLACEHOLDER = "BalsaSlices";

/** The root element of a response. Undefined unless the whole text is well-formed XML. */
export function rootOf(xml: string): XmlElement | undefined {
  try {
    return parseXml(xml.trimStart().replace(CONTROL_REFERENCE, " ")).root ?? undefined;
  } catch {
    // The parser's message quotes the response, which may contain secrets.
    return undefined;
  }
}

/**
 * As `rootOf`, for a root with many children named `repeated`. It parses them in slices and yields
 * to the event loop in between, because a full page of a listing takes 20 ms or more.
 */
export async function rootInSlices(xml: string, repeated: string): Promise<XmlElement | undefined> {
  const tag = `<${repeated}>`;
  const start = xml.indexOf(tag);
  const end = xml.lastIndexOf(tag);
  if (end - start < SLICE_CHARS) return rootOf(xml);
  // Parse the document with a placeholder for all but the last of those children.
  const root = rootOf(`${xml.slice(0, start)}<${PLACEHOLDER}/>${xml.slice(end)}`);
  const [placeholder] = childrenNamed(root, PLACEHOLDER);
  // A cut may fall within a comment or a nested element. In that case, parse the whole text.
  if (root === undefined || placeholder === undefined) return rootOf(xml);
  const slices: XmlElement["children"][] = [];
  for (let from = start, to: number; from < end; from = to) {
    await setImmediate();
    to = xml.indexOf(tag, Math.min(from + SLICE_CHARS, end));
    const slice = rootOf(`<${PLACEHOLDER}>${xml.slice(from, to)}</${PLACEHOLDER}>`);
    if (slice === undefined) return rootOf(xml);
    slices.push(slice.children);
  }
  root.children = root.children.flatMap((child) => child === placeholder ? slices.flat() : child);
  return root;
}

/** The child elements with this name. */
export function childrenNamed(parent: XmlElement | undefined, name: string): XmlElement[] {
  const elements = parent?.children.filter((node) => node instanceof XmlElement) ?? [];
  return elements.filter((element) => element.name === name);
}

/** The text of the first child element with this name. */
export function childText(parent: XmlElement | undefined, name: string): string | undefined {
  return childrenNamed(parent, name)[0]?.text;
}

/** The `Error` element of a response, which is its root in S3 and a child of the root in STS. */
export function errorOf(root: XmlElement | undefined): XmlElement | undefined {
  return root?.name === "Error" ? root : childrenNamed(root, "Error")[0];
}

/**
 * Describes an error response, as in `403 AccessDenied: …`. Only the code and the message are used,
 * because the rest of the response may contain secrets.
 */
export function errorReason(status: number, root: XmlElement | undefined): string {
  const error = errorOf(root) ?? root;
  const code = childText(error, "Code")?.slice(0, 100);
  const message = childText(error, "Message")?.slice(0, 200).replace(/\s+/g, " ") ?? "";
  return code === undefined ? `status ${status}` : `${status} ${code}: ${message}`;
}
