// Summarizes a connector's status from the states of its tasks.

import type { ConnectorStatus } from "../../api/generated";

export function runningTasks({ tasks }: ConnectorStatus) {
  return `${tasks.filter((task) => task.state === "RUNNING").length} of ${tasks.length}`;
}

/** Connect reports a connector as running even if its tasks have failed. */
export function overallState({ state, tasks }: ConnectorStatus) {
  return tasks.some((task) => task.state === "FAILED") ? "FAILED" : state;
}
