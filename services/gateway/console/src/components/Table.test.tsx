// @vitest-environment happy-dom

import { cleanup, fireEvent, render, screen } from "@testing-library/react";
import { BrowserRouter } from "react-router";
import { afterEach, expect, test } from "vitest";
import { Table } from "./Table";

afterEach(cleanup);

function showTopics(search: string) {
  history.replaceState(null, "", `/${search}`);
  const rows = Array.from({ length: 52 }, (_, index) => `Topic-${index}`).sort();
  const columns = [{ title: "Name", value: String }];
  render(<Table label="topics" rows={rows} columns={columns} rowKey={String} empty={null} />, {
    wrapper: BrowserRouter,
  });
}

const cells = () => Array.from(document.querySelectorAll("td"), (cell) => cell.textContent);

test("numbers in names sort by value, and a click reverses the order", () => {
  showTopics("");
  expect(cells().slice(0, 3)).toEqual(["Topic-0", "Topic-1", "Topic-2"]);
  fireEvent.click(screen.getByText("Name"));
  expect(cells()[0]).toBe("Topic-51");
});

test("a page beyond the end shows the last page", () => {
  showTopics("?page=9");
  expect(cells()).toEqual(["Topic-50", "Topic-51"]);
});

test("a filter ignores case and returns to the first page", () => {
  showTopics("?page=2");
  fireEvent.change(screen.getByLabelText("Filter topics"), { target: { value: "tOPIC-5" } });
  expect(cells()).toEqual(["Topic-5", "Topic-50", "Topic-51"]);
  expect(location.search).toBe("?q=tOPIC-5");
});
