// @vitest-environment happy-dom

import { act, cleanup, renderHook } from "@testing-library/react";
import { afterEach, expect, test, vi } from "vitest";
import { useScan } from "./useScan";

afterEach(() => {
  cleanup();
  vi.useRealTimers();
});

/** Starts a search against a fake gateway. `send` and `close` act on the latest connection. */
function search(from: string, isTail = false) {
  vi.useFakeTimers();
  const connections: { url: unknown; signal?: AbortSignal | null }[] = [];
  let stream: ReadableStreamDefaultController;
  vi.spyOn(globalThis, "fetch").mockImplementation((url, init) => {
    connections.push({ url, signal: init?.signal });
    const body = new ReadableStream({ start: (controller) => (stream = controller) });
    return Promise.resolve({ ok: true, body } as Response);
  });
  const advance = () => act(() => vi.advanceTimersByTimeAsync(1000));
  const hook = renderHook(() => useScan({ topic: "orders", isTail, parameters: { from } }));
  function send(name: string, data: object) {
    stream.enqueue(new TextEncoder().encode(`event: ${name}\ndata: ${JSON.stringify(data)}\n\n`));
    return advance();
  }
  function close() {
    stream.close();
    return advance();
  }
  return { ...hook, connections, send, close };
}

test("a stopped search resumes at its cursor, and shows each record once", async () => {
  const { result, connections, send } = search("earliest");
  await send("record", { partition: 0, offset: 0 });
  await send("progress", { cursor: "c1" });
  await send("record", { partition: 0, offset: 1 });
  act(result.current.stop);
  expect(connections[0]?.signal?.aborted).toBe(true);

  act(result.current.resume);
  await send("record", { partition: 0, offset: 1 });
  await send("done", { cursor: "c2", reason: "limit" });
  expect(connections.map(({ url }) => url)).toEqual([
    "/api/topics/orders/search?from=earliest",
    "/api/topics/orders/search?cursor=c1",
  ]);
  expect(result.current).toMatchObject({
    status: "limit",
    records: [{ offset: 0 }, { offset: 1 }],
  });
});

test("a search for the newest records starts again instead of resuming", async () => {
  const { result, connections, send } = search("newest");
  await send("done", { cursor: "c1", reason: "time" });
  act(result.current.resume);
  expect(connections[1]?.url).toBe("/api/topics/orders/search?from=newest");
});

test("an error event fails the search", async () => {
  const { result, send } = search("earliest");
  await send("error", { error_code: 40301, message: "denied" });
  expect(result.current).toMatchObject({ status: "failed", error: { status: 403 } });
});

test("a lost connection fails the search, and keeps its records", async () => {
  const { result, send, close } = search("earliest");
  await send("record", { partition: 0, offset: 0 });
  await close();
  expect(result.current).toMatchObject({ status: "failed", records: [{ offset: 0 }] });
});

test("leaving the page cancels the search", () => {
  const { connections, unmount } = search("earliest");
  unmount();
  expect(connections[0]?.signal?.aborted).toBe(true);
});

test("a tail whose records were deleted starts again without its cursor", async () => {
  const { result, connections, send } = search("latest", true);
  await send("record", { partition: 0, offset: 5 });
  await send("progress", { cursor: "0:6" });
  await send("error", { error_code: 40002, message: "offset 6 does not exist" });

  act(result.current.resume);
  await send("record", { partition: 0, offset: 0 });
  expect(connections[1]?.url).toBe(connections[0]?.url);
  expect(result.current).toMatchObject({ status: "running", records: [{ offset: 0 }] });
});
