import { expect, test, vi } from "vitest";
import { bytes, duration, sum, timestamp, UNKNOWN, words } from "./format";

test("amounts use the largest unit that fits", () => {
  expect([0, 1024, 1536, 2 ** 30].map(bytes)).toEqual(["0 B", "1 KiB", "1.5 KiB", "1 GiB"]);
  expect([0.25, 1000, 90_000].map(duration)).toEqual(["0.25 ms", "1 s", "1.5 min"]);
});

test("a timestamp uses the local offset at its own date", () => {
  vi.stubEnv("TZ", "Europe/Berlin");
  expect(timestamp(Date.UTC(2026, 0, 31, 23))).toBe("2026-02-01 00:00:00.000");
  expect(timestamp(Date.UTC(2026, 6, 31, 23))).toBe("2026-08-01 01:00:00.000");
});

test("a timestamp that is not a date does not throw", () => {
  expect([-1, 9e15].map(timestamp)).toEqual([UNKNOWN, "9000000000000000"]);
});

test("a sum is unknown only if all values are", () => {
  expect([[1, null, 2], [0], [null], []].map(sum)).toEqual([3, 0, null, null]);
});

test.each(["PreparingRebalance", "PREPARING_REBALANCE"])("%s becomes words", (name) => {
  expect(words(name)).toBe("Preparing rebalance");
});
