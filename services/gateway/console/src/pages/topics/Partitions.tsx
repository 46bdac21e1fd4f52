import { Plus } from "lucide-react";
import { Link } from "react-router";
import type { Partition, Topic } from "../../api/cluster";
import { ChangeButton } from "../../components/ChangeButton";
import { Badge, StateBadge } from "../../components/indicators";
import { Card } from "../../components/layout";
import { BrokerLink } from "../../components/links";
import { type Column, numberColumn, Table } from "../../components/Table";
import { bytes } from "../../lib/format";
import { AddPartitionsDialog } from "./dialogs";

const COLUMNS: Column<Partition>[] = [
  {
    title: "Partition",
    value: (it) => it.id,
    render: ({ id }) => <Link to={`?partition=${id}`}>Partition {id}</Link>,
  },
  {
    title: "Leader",
    value: (it) => it.leader,
    render: (it) =>
      it.leader === null ? <StateBadge state="offline" /> : <BrokerLink id={it.leader} />,
  },
  {
    title: "Replicas",
    value: (it) => it.in_sync.length - it.replicas.length,
    render: ({ replicas, in_sync }) => (
      <span className="inline">
        {replicas.map((id) => (
          <Badge key={id} tone={in_sync.includes(id) ? "good" : "bad"}>
            {in_sync.includes(id) ? id : `${id} out of sync`}
          </Badge>
        ))}
      </span>
    ),
  },
  numberColumn("Start offset", (it) => it.start_offset),
  numberColumn("End offset", (it) => it.end_offset),
  numberColumn("Size", (it) => it.size_bytes, bytes),
];

export function Partitions({ topic }: { topic: Topic }) {
  const add = (
    <ChangeButton icon={Plus} label="Add partitions">
      <AddPartitionsDialog topic={topic} />
    </ChangeButton>
  );
  return (
    <Card title="Partitions and replicas" aside={add}>
      <Table
        label="partitions"
        hasFilter={false}
        rows={topic.partitions}
        columns={COLUMNS}
        rowKey={(partition) => partition.id}
        empty={null}
      />
    </Card>
  );
}
