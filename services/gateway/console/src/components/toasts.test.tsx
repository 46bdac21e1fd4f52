// @vitest-environment happy-dom

import { act, cleanup, fireEvent, render, screen } from "@testing-library/react";
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { clearToasts, toast, Toasts, toastWithUndo } from "./toasts";

const advance = (ms: number) => act(() => void vi.advanceTimersByTime(ms));

beforeEach(() => {
  vi.useFakeTimers();
  render(<Toasts />);
  act(() => toastWithUndo({ text: "Deleted.", undoDialog: <p>The dialog</p> }));
});

afterEach(() => {
  cleanup();
  clearToasts();
  vi.useRealTimers();
});

test("an offer to undo outlasts other messages, and then expires", () => {
  act(() => toast("Created."));
  advance(10_000);
  expect(screen.queryByText("Created.")).toBeNull();
  expect(screen.queryByText("Undo")).not.toBeNull();
  advance(30_000);
  expect(screen.queryByText("Undo")).toBeNull();
});

test("the open dialog does not expire with its message", () => {
  expect(screen.queryByText("The dialog")).toBeNull();
  fireEvent.click(screen.getByText("Undo"));
  advance(60_000);
  expect(screen.queryByText("The dialog")).not.toBeNull();
});
