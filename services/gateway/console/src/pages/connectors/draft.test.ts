import { expect, test } from "vitest";
import { parseConfig } from "./draft";

test("settings are flat, or nested as in Connect's API", () => {
  const expected = { name: "a", topics: "b" };
  expect(parseConfig('{"name": "a", "topics": "b"}')).toEqual(expected);
  expect(parseConfig('{"name": "a", "config": {"topics": "b"}}')).toEqual(expected);
});

test("a value that is not text is rejected", () => {
  expect(() => parseConfig('{"version": 1.10}')).toThrow("version must be a string");
  expect(() => parseConfig("[]")).toThrow("JSON object");
});
