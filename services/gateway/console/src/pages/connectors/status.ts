// Summarizes a connector's status from the states of its tasks.

import type { ClusterStatus, ConnectorStatus } from "../../api/generated";
import { count, UNKNOWN } from "../../lib/format";

export function runningTasks({ tasks }: ConnectorStatus) {
  return `${tasks.filter((task) => task.state === "RUNNING").length} of ${tasks.length}`;
}

/** Connect reports a connector as running even if its tasks have failed or have not started. */
export function overallState({ state, tasks }: ConnectorStatus) {
  const has = (wanted: string) => tasks.some((task) => task.state === wanted);
  if (has("FAILED")) return "FAILED";
  return state === "RUNNING"
    ? (["RETRYING", "RESTARTING", "UNASSIGNED"].find(has) ?? state)
    : state;
}

/** The cause that the first retrying task reports. */
export function retryCause({ tasks }: ConnectorStatus) {
  return tasks.find((task) => task.state === "RETRYING")?.trace?.replace(/^Retrying: /, "");
}

/** A source has no lag. A sink's is unknown on the JVM, and while a topic is unavailable. */
export function lagText({ type, lag }: ConnectorStatus) {
  if (type === "source") return UNKNOWN;
  return lag === null ? "Unknown" : count(lag);
}

/** The reason why the console cannot change a connector, or false if it can. */
export function readOnlyReason(cluster: ClusterStatus, { managed }: ConnectorStatus) {
  if (managed) {
    return "The operator manages this connector, so it is read-only. Edit its KafkaConnector.";
  }
  return cluster.read_only && "This Connect cluster is read-only in the console.";
}
