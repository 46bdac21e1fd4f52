import { expect, test } from "vitest";
import type { ConnectorStatus } from "../../api/generated";
import { lagText, overallState, retryCause } from "./status";

function sink(...states: string[]): ConnectorStatus {
  const tasks = states.map((state, id) => ({ id, state, trace: `Retrying: cause ${id}` }));
  return {
    name: "a",
    class: null,
    type: "sink",
    state: "RUNNING",
    trace: null,
    lag: null,
    managed: false,
    tasks,
  };
}

test("a connector is running only if all of its tasks are", () => {
  expect(overallState(sink("RUNNING", "RUNNING"))).toBe("RUNNING");
  expect(overallState(sink("RUNNING", "UNASSIGNED"))).toBe("UNASSIGNED");
  expect(overallState(sink("UNASSIGNED", "RETRYING"))).toBe("RETRYING");
  expect(overallState(sink("RETRYING", "FAILED"))).toBe("FAILED");
  expect(retryCause(sink("FAILED", "RETRYING"))).toBe("cause 1");
});

test("an unknown lag is not shown as zero", () => {
  expect(lagText(sink())).toBe("Unknown");
  expect(lagText({ ...sink(), lag: 0 })).toBe("0");
});
