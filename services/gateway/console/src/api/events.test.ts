import { expect, test, vi } from "vitest";
import { readEvents } from "./events";

test("complete events are read, wherever the network splits the stream", async () => {
  const text = "event: record\nid: 1\ndata:é€\n\n: comment\n\ndata:a\ndata:b\n\ndata:truncated\n";
  const bytes = new TextEncoder().encode(text);
  for (let size = 1; size <= bytes.length; size++) {
    const body = new ReadableStream({
      start(stream) {
        for (let at = 0; at < bytes.length; at += size) stream.enqueue(bytes.slice(at, at + size));
        stream.close();
      },
    });
    vi.spyOn(globalThis, "fetch").mockResolvedValue(new Response(body));
    const events = [];
    for await (const event of readEvents("/", new AbortController().signal)) events.push(event);
    expect(events).toEqual([
      { name: "record", data: "é€" },
      { name: "message", data: "a\nb" },
    ]);
  }
});
