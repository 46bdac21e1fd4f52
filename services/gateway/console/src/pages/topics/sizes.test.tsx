import { renderToStaticMarkup } from "react-dom/server";
import { expect, test } from "vitest";
import { UNKNOWN } from "../../lib/format";
import { sizeColumns, type Sized, SizeTiles } from "./sizes";

const LOCAL = { size_bytes: 100, remote_size_bytes: null };
const TIERED = { size_bytes: 200, remote_size_bytes: 2048 };
const UNREACHABLE = { size_bytes: null, remote_size_bytes: null };

function tiles(rows: Sized[]) {
  return renderToStaticMarkup(<SizeTiles rows={rows} />)
    .split(/<[^>]*>/)
    .filter(Boolean);
}

function table(rows: Sized[]) {
  return sizeColumns(rows).map(({ title, render }) => [title, ...rows.map((row) => render?.(row))]);
}

test("there is one size without records in tiered storage", () => {
  expect(tiles([LOCAL, LOCAL])).toEqual(["Size", "200 B"]);
  expect(table([LOCAL])).toEqual([["Size", "100 B"]]);
});

test("local and remote sizes are summed separately", () => {
  expect(tiles([LOCAL, TIERED, TIERED])).toEqual(["Local size", "500 B", "Remote size", "4 KiB"]);
});

test("a size that no broker reports is not shown as zero", () => {
  expect(tiles([UNREACHABLE])).toEqual(["Size", UNKNOWN]);
  expect(table([TIERED, UNREACHABLE])).toEqual([
    ["Local size", "200 B", UNKNOWN],
    ["Remote size", "2 KiB", UNKNOWN],
  ]);
});
