import { Buffer } from "node:buffer";

/** Returns a text as different editors save it, by the name of the encoding. */
export function asEditorsSave(text: string): [name: string, bytes: Buffer][] {
  const crlf = text.replaceAll("\n", "\r\n");
  return [
    ["UTF-8", Buffer.from(text)],
    ["UTF-8 without a final newline", Buffer.from(text.trimEnd())],
    ["UTF-8 with BOM and CRLF", Buffer.from(`\ufeff${crlf}`)],
    ["UTF-16LE with BOM and CRLF", Buffer.from(`\ufeff${crlf}`, "utf16le")],
    ["UTF-16BE with BOM", Buffer.from(`\ufeff${text}`, "utf16le").swap16()],
  ];
}
