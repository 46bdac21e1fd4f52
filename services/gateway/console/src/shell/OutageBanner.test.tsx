// @vitest-environment happy-dom

import { QueryClient, QueryClientProvider, useQuery } from "@tanstack/react-query";
import { cleanup, render, screen } from "@testing-library/react";
import { afterEach, expect, test, vi } from "vitest";
import type { ClusterHealth } from "../api/generated";
import { OutageBanner } from "./OutageBanner";

afterEach(cleanup);

async function bannerText(health: Partial<ClusterHealth> | Error, name = "Outage") {
  vi.spyOn(globalThis, "fetch").mockImplementation(() =>
    health instanceof Error ? Promise.reject(health) : Promise.resolve(Response.json(health)),
  );
  render(
    <QueryClientProvider
      client={new QueryClient({ defaultOptions: { queries: { retry: false } } })}
    >
      <OutageBanner />
    </QueryClientProvider>,
  );
  return (await screen.findByRole("region", { name })).textContent;
}

test("a partial outage names its source and the state of the quorum", async () => {
  const problems = ["Broker 2 is unreachable."];
  const text = await bannerText({ problems, quorum: "available", source_broker: 1, age_ms: 0 });
  expect(text).toContain("unreachable.The metadata quorum is available. Learned from broker 1");
});

test("a gateway that is cut off reports the age of its knowledge", async () => {
  const problems = ["No broker responds."];
  const text = await bannerText({ problems, source_broker: null, age_ms: 120_000 });
  expect(text).toMatch(/quorum is unknown. A broker last responded 2(\.\d+)? min ago/);
});

test("a sick broker is named without an outage", async () => {
  const symptoms = ["Broker 2 has slow disk syncs."];
  const health = { problems: [], symptoms, source_broker: 1, age_ms: 0 };
  expect(await bannerText(health, "Sick brokers")).toContain("Broker 2 has slow disk syncs.");
});

test("an unreachable gateway is an outage", async () => {
  expect(await bannerText(new Error())).toContain("The gateway is unreachable.");
});

test("a request in flight is replaced when the outage changes", async () => {
  const respond = (problems: string[]) =>
    vi
      .spyOn(globalThis, "fetch")
      .mockImplementation(() => Promise.resolve(Response.json({ problems })));
  const queryFn = vi
    .fn<() => Promise<string>>()
    .mockReturnValueOnce(new Promise(() => undefined))
    .mockResolvedValue("reloaded");
  function Page() {
    return <p>{useQuery({ queryKey: ["page"], queryFn }).data}</p>;
  }
  const client = new QueryClient();
  respond(["Broker 1 is unreachable."]);
  render(
    <QueryClientProvider client={client}>
      <OutageBanner />
      <Page />
    </QueryClientProvider>,
  );
  await screen.findByText("Broker 1 is unreachable.");
  respond([]);
  await client.refetchQueries({ queryKey: ["/api/health"] });
  expect(await screen.findByText("reloaded")).toBeTruthy();
});
