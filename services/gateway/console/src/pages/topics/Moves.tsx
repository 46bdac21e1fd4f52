// The dialogs that change a topic's replicas, and the progress of the resulting moves.

import { useEffect } from "react";
import type {
  MovingPartition,
  PartitionDetails,
  PlannedReplicas,
  ReplicaChange,
  TopicDetails,
} from "../../api/generated";
import { hasStatus, path, request } from "../../api/http";
import { refreshAfterChange, useApi } from "../../api/queries";
import { ChangeButton } from "../../components/ChangeButton";
import { type FormValues, Input } from "../../components/fields";
import { FormDialog } from "../../components/FormDialog";
import { ProgressBar } from "../../components/indicators";
import { Card } from "../../components/layout";
import { Notice } from "../../components/states";
import { type Column, Table } from "../../components/Table";
import { plural, UNKNOWN } from "../../lib/format";

const PROGRESS_INTERVAL_MS = 2000;

const COLUMNS: Column<MovingPartition>[] = [
  { title: "Partition", value: (move) => move.partition },
  { title: "To brokers", value: (move) => move.adding.join(", ") || UNKNOWN },
  { title: "From brokers", value: (move) => move.removing.join(", ") || UNKNOWN },
  {
    title: "Copied",
    render: ({ partition, copied_percent: percent }) =>
      percent === null ? (
        UNKNOWN
      ) : (
        <span className="inline">
          <ProgressBar label={`Move of partition ${partition}`} value={percent} max={100} />
          {percent}%
        </span>
      ),
  },
];

function movesUrl(topic: string) {
  return path`/api/topics/${topic}/moves`;
}

async function start(topic: string, change: ReplicaChange) {
  const { length } = await request<PlannedReplicas[]>("POST", movesUrl(topic), change);
  return length ? `Started to move ${plural(length, "partition")}.` : "No replica had to move.";
}

export function Moves({ topic }: { topic: string }) {
  const { data: moves = [], error, refetch } = useApi<MovingPartition[]>(movesUrl(topic));
  const isMoving = !error && moves.length > 0;

  // Poll faster during a move, and reload the replicas after it.
  useEffect(() => {
    if (!isMoving) return;
    const timer = setInterval(() => void refetch({ cancelRefetch: false }), PROGRESS_INTERVAL_MS);
    return () => {
      clearInterval(timer);
      refreshAfterChange();
    };
  }, [isMoving, refetch]);

  if (error && !hasStatus(error, 403)) {
    return <Notice tone="warn">Moving partitions cannot be listed: {error.message}</Notice>;
  }
  if (!isMoving) return null;

  const cancel = (
    <ChangeButton label="Cancel moves">
      <FormDialog
        title="Cancel moves"
        submitLabel="Restore old replicas"
        isDestructive
        submit={() => request("DELETE", movesUrl(topic)).then(() => "Cancelled the moves.")}
      >
        <p>Moving partitions return to their old replicas. Finished moves are not undone.</p>
      </FormDialog>
    </ChangeButton>
  );
  return (
    <Card title={`Moving ${plural(moves.length, "partition")}`} aside={cancel}>
      <Table
        label="moves"
        prefix="moves."
        hasFilter={false}
        rows={moves}
        columns={COLUMNS}
        rowKey={(move) => move.partition}
        details={(move) => move.blocker}
        empty={null}
      />
    </Card>
  );
}

export function ReplicationFactorDialog({ topic }: { topic: TopicDetails }) {
  return (
    <FormDialog
      title="Change replication factor"
      submitLabel="Change"
      submit={({ factor }) => start(topic.name, { replication_factor: Number(factor) })}
    >
      <Input
        label="Replication factor"
        name="factor"
        type="number"
        required
        min={1}
        defaultValue={topic.partitions[0]?.replicas.length}
        hint="New replicas go to other racks where possible, and copy the partition's records."
      />
      <Notice tone="warn">
        A partition needs a majority of its replicas. With fewer than three, one failed broker makes
        it unavailable.
      </Notice>
    </FormDialog>
  );
}

export function MoveDialog({ topic, partition }: { topic: string; partition: PartitionDetails }) {
  async function move({ brokers = "" }: FormValues) {
    const ids = brokers.split(",").map((id) => id.trim());
    if (!ids.every((id) => /^\d+$/.test(id))) {
      throw new Error(`Brokers: "${brokers}" must be broker IDs, separated by commas.`);
    }
    return await start(topic, { move: { partition: partition.id, brokers: ids.map(Number) } });
  }
  return (
    <FormDialog title={`Move partition ${partition.id}`} submitLabel="Move" submit={move}>
      <Input
        label="Brokers"
        name="brokers"
        required
        defaultValue={partition.replicas.join(", ")}
        hint="One ID for each replica, separated by commas. The first is the preferred leader."
      />
      <p>This pins the topic: the balancer then moves it only off draining and dead brokers.</p>
    </FormDialog>
  );
}
