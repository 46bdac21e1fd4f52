// Formats numbers, sizes, durations and times for display. The locale is fixed, because all of the
// console's text is English.

/** Stands for a value that is unknown, or that the user may not see. */
export const UNKNOWN = "–";

const integers = new Intl.NumberFormat("en-US", { maximumFractionDigits: 0 });
const threeDigits = new Intl.NumberFormat("en-US", { maximumSignificantDigits: 3 });
const abbreviated = new Intl.NumberFormat("en-US", {
  notation: "compact",
  maximumSignificantDigits: 3,
});
const BYTE_UNITS = ["B", "KiB", "MiB", "GiB", "TiB", "PiB"];
const TIME_UNITS = { d: 86_400_000, h: 3_600_000, min: 60_000, s: 1000 };

type Amount = number | null | undefined;

export function count(value: Amount) {
  return value == null ? UNKNOWN : integers.format(value);
}

export function compact(value: Amount) {
  return value == null ? UNKNOWN : abbreviated.format(value);
}

export function percent(fraction: Amount) {
  return fraction == null ? UNKNOWN : `${threeDigits.format(fraction * 100)}%`;
}

export function plural(value: number, noun: string) {
  return `${count(value)} ${noun}${value === 1 ? "" : "s"}`;
}

export function bytes(value: Amount) {
  if (value == null) return UNKNOWN;
  const power = Math.min(Math.floor(Math.log2(Math.max(value, 1)) / 10), BYTE_UNITS.length - 1);
  return `${threeDigits.format(value / 1024 ** power)} ${BYTE_UNITS[power]}`;
}

export function byteRate(value: Amount) {
  return value == null ? UNKNOWN : `${bytes(value)}/s`;
}

export function duration(ms: Amount) {
  if (ms == null) return UNKNOWN;
  const [unit, size] = Object.entries(TIME_UNITS).find(([, size]) => ms >= size) ?? ["ms", 1];
  return `${threeDigits.format(ms / size)} ${unit}`;
}

/** Local time as "2026-01-31 23:59:59.999". A producer can set any timestamp, even no date. */
export function timestamp(ms: Amount) {
  if (ms == null || ms < 0) return UNKNOWN;
  const local = new Date(ms - new Date(ms).getTimezoneOffset() * 60_000);
  return Number.isNaN(local.getTime())
    ? String(ms)
    : local.toISOString().slice(0, -1).replace("T", " ");
}

/** Like `timestamp`, without the milliseconds. */
export function dateTime(ms: Amount) {
  return timestamp(ms).replace(/\.\d+$/, "");
}

/** Turns "PreparingRebalance" or "TRANSACTIONAL_ID" into words. */
export function words(name: string) {
  const spaced = name.replace(/([a-z])([A-Z])/g, "$1 $2").replaceAll("_", " ");
  return spaced.charAt(0).toUpperCase() + spaced.slice(1).toLowerCase();
}

/** Returns null if no value is known. */
export function sum(values: Amount[]) {
  const known = values.filter((value) => value != null);
  return known.length ? known.reduce((total, value) => total + value) : null;
}
