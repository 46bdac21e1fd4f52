import { Card } from "../../components/layout";
import { TopicLink } from "../../components/links";
import { Empty } from "../../components/states";
import { numberColumn, Table } from "../../components/Table";
import { UNKNOWN } from "../../lib/format";
import type { Group, GroupOffset, Member } from "./types";

export function OffsetTable({ group }: { group: Group }) {
  const clients = new Map(group.members.map((member) => [member.id, member.client_id]));
  return (
    <Card>
      <Table<GroupOffset>
        label="offsets"
        rows={group.offsets}
        rowKey={(it) => `${it.topic}-${it.partition}`}
        empty={<Empty title="No committed offsets" />}
        columns={[
          {
            title: "Topic",
            value: (it) => it.topic,
            render: (it) => <TopicLink name={it.topic} />,
          },
          numberColumn("Partition", (it) => it.partition, String),
          { title: "Client", value: (it) => clients.get(it.member_id ?? "") },
          numberColumn("Committed", (it) => it.committed),
          numberColumn("End offset", (it) => it.end_offset),
          numberColumn("Lag", (it) => it.lag),
        ]}
      />
    </Card>
  );
}

export function MemberTable({ group }: { group: Group }) {
  return (
    <Card>
      <Table
        label="members"
        rows={group.members}
        rowKey={(member) => member.id}
        empty={<Empty title="No members">No consumer of this group is running.</Empty>}
        columns={[
          { title: "Client", value: (it) => it.client_id },
          { title: "Member id", kind: "mono", value: (it) => it.id },
          { title: "Instance id", value: (it) => it.instance_id },
          { title: "Host", kind: "nowrap", value: (it) => it.host.replace(/^\//, "") },
          { title: "Partitions", render: (it) => <Assignment member={it} /> },
        ]}
      />
    </Card>
  );
}

function Assignment({ member: { assignment } }: { member: Member }) {
  if (!assignment.length) return UNKNOWN;
  return [...new Set(assignment.map((it) => it.topic))].map((topic) => (
    <div key={topic}>
      <TopicLink name={topic} />{" "}
      {assignment.flatMap((it) => (it.topic === topic ? [it.partition] : [])).join(", ")}
    </div>
  ));
}
