const UNITS = ["B", "KiB", "MiB", "GiB", "TiB"];

/** Formats a size for people, in powers of 1024: "812 B", "1.5 MiB", "12.3 GiB". */
export function sizeText(bytes: number): string {
  let unit = 0;
  let value = bytes;
  for (; value >= 1024 && unit < UNITS.length - 1; unit++) value /= 1024;
  const rounded = unit === 0 || value >= 100 ? Math.round(value) : Number(value.toPrecision(3));
  return `${rounded} ${UNITS[unit]}`;
}
