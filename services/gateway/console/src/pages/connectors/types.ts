export type Task = { id: number; state: string; trace: string | null };

export type Connector = {
  name: string;
  class: string | null;
  type: string | null;
  state: string;
  trace: string | null;
  tasks: Task[];
};

export type ConnectCluster = {
  name: string;
  read_only: boolean;
  error: string | null;
  connectors: Connector[];
};

export function runningTasks({ tasks }: Connector) {
  return `${tasks.filter((task) => task.state === "RUNNING").length} of ${tasks.length}`;
}

/** Connect reports a connector as running even if its tasks have failed. */
export function overallState({ state, tasks }: Connector) {
  return tasks.some((task) => task.state === "FAILED") ? "FAILED" : state;
}
