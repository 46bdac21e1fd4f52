import { send } from "./http";

export type ServerEvent = { name: string; data: string };

/** Yields server-sent events. `EventSource` can neither set headers nor read an error's body. */
export async function* readEvents(url: string, signal: AbortSignal): AsyncGenerator<ServerEvent> {
  const response = await send(url, { signal });
  const reader = response.body!.pipeThrough(new TextDecoderStream()).getReader();
  let partialLine = "";
  let name = "message";
  let data: string[] = [];
  for (let chunk = await reader.read(); !chunk.done; chunk = await reader.read()) {
    const lines = chunk.value.split("\n");
    lines[0] = partialLine + lines[0];
    partialLine = lines.pop()!;
    for (const line of lines) {
      if (line.startsWith("event:")) name = line.slice("event:".length).trim();
      else if (line.startsWith("data:")) data.push(line.slice("data:".length));
      else if (line === "" || line === "\r") {
        if (data.length) yield { name, data: data.join("\n") };
        name = "message";
        data = [];
      }
    }
  }
}
