const ENTITIES: Readonly<Record<string, string>> = {
  amp: "&",
  lt: "<",
  gt: ">",
  quot: '"',
  apos: "'",
};

/** The text of the first element with this name, in an answer of S3 or STS. */
export function xmlText(xml: string, name: string): string | undefined {
  const text = new RegExp(`<${name}>([^<]*)<`).exec(xml)?.[1];
  return text && unescapeXml(text);
}

/** Replaces the entities in the text of an element. */
export function unescapeXml(text: string): string {
  return text.replace(/&(?:#x([0-9a-f]+)|#(\d+)|(\w+));/gi, (whole, hex, decimal, name) => {
    if (name !== undefined) return ENTITIES[name] ?? whole;
    return String.fromCodePoint(hex === undefined ? Number(decimal) : Number.parseInt(hex, 16));
  });
}

/** `403 AccessDenied: …`. The rest of an error's answer may hold what must not be logged. */
export function errorReason(status: number, xml: string): string {
  const code = xmlText(xml, "Code")?.slice(0, 100);
  const message = xmlText(xml, "Message")?.slice(0, 200).replace(/\s+/g, " ") ?? "";
  return code === undefined ? `status ${status}` : `${status} ${code}: ${message}`;
}
