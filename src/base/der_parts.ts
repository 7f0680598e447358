// Reads ASN.1 values in DER (ITU-T X.690) that are known to be well-formed.

/** The values within a value, each with its tag and length. */
export function partsOf(value: Uint8Array): Uint8Array[] {
  const parts: Uint8Array[] = [];
  let at = contentAt(value, 0).start;
  while (at < value.length) {
    const { end } = contentAt(value, at);
    parts.push(value.subarray(at, end));
    at = end;
  }
  return parts;
}

/** What follows the tag and length of a value. */
export function contentOf(value: Uint8Array): Uint8Array {
  return value.subarray(contentAt(value, 0).start);
}

function contentAt(
  bytes: Uint8Array,
  at: number,
): { readonly start: number; readonly end: number } {
  const first = bytes[at + 1];
  if (first < 0x80) return { start: at + 2, end: at + 2 + first };
  const size = first & 0x7f;
  let length = 0;
  for (let i = 0; i < size; i++) length = length * 256 + bytes[at + 2 + i];
  return { start: at + 2 + size, end: at + 2 + size + length };
}
