// @vitest-environment happy-dom

import { afterEach, expect, test, vi } from "vitest";
import { wholeSearch } from "./wholeSearch";

afterEach(() => void vi.useRealTimers());

test.each([
  [2, "complete"],
  [Infinity, "An open transaction hides records of partition 0."],
])("a transaction that stays open for %d requests", async (openRequests, expected) => {
  vi.useFakeTimers();
  const urls: unknown[] = [];
  vi.spyOn(globalThis, "fetch").mockImplementation((url) => {
    const open_transactions = urls.push(url) <= openRequests ? [{ partition: 0 }] : [];
    const data = JSON.stringify({ cursor: "c", reason: "end", open_transactions });
    const event = new TextEncoder().encode(`event: done\ndata: ${data}\n\n`);
    const body = new ReadableStream({ start: (stream) => stream.enqueue(event) });
    return Promise.resolve({ ok: true, body } as Response);
  });

  const request = { topic: "orders", isTail: false, parameters: {} };
  const search = wholeSearch(request, new AbortController().signal);
  const outcome = search.next().then(() => "complete", String);
  await vi.advanceTimersByTimeAsync(5000);

  expect(await outcome).toContain(expected);
  expect(urls[0]).toContain("read_uncommitted");
  expect(urls[1]).not.toContain("read_uncommitted");
});
