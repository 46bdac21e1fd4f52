import { expect, test } from "vitest";
import { compactJson, prettyJson } from "./json";

test("formatting agrees with JSON.stringify", () => {
  const leaves = [null, true, -1.5e30, "", ' {"a": [1, 2]} ', "\\", "\n", [], {}];
  const values = leaves.flatMap((left) => leaves.map((right) => [left, { "a, b": right, left }]));
  for (const value of [...leaves, ...values]) {
    const [compact, pretty] = [JSON.stringify(value), JSON.stringify(value, null, 2)];
    expect(prettyJson(compact)).toBe(pretty);
    expect(compactJson(pretty)).toBe(compact);
  }
});

test("numbers keep their digits", () => {
  const text = "[9223372036854775807,1.10]";
  expect(compactJson(prettyJson(text))).toBe(text);
});

test("deep nesting does not make the output quadratic", () => {
  const text = "[".repeat(2000) + "]".repeat(2000);
  expect(prettyJson(text).length).toBeLessThan(100 * text.length);
});
