import type { GroupDetails, MemberDetails, OffsetDetails } from "../../api/generated";
import { Card } from "../../components/layout";
import { ClientLink, TopicLink } from "../../components/links";
import { Empty } from "../../components/states";
import { type Column, numberColumn, Table } from "../../components/Table";
import { count, UNKNOWN } from "../../lib/format";
import { isShareGroup, isStreamsGroup } from "./kind";
import { timeLagText } from "./lag";
import type { PlannedOffset } from "./saves";

export function OffsetTable({ group }: { group: GroupDetails }) {
  const clients = new Map(group.members.map((member) => [member.id, member.client_id]));
  const consumerColumns: Column<OffsetDetails>[] = [
    { title: "Client", value: (offset) => clients.get(offset.member_id ?? "") },
    numberColumn("Committed", (offset) => offset.committed),
  ];
  const shareColumns: Column<OffsetDetails>[] = [
    numberColumn("Redeliveries", (offset) => offset.redeliveries),
    numberColumn("Start offset", (offset) => offset.committed),
  ];
  return (
    <Card>
      <Table<OffsetDetails>
        label="offsets"
        rows={group.offsets}
        rowKey={(offset) => `${offset.topic}-${offset.partition}`}
        empty={<Empty title="No committed offsets" />}
        columns={[
          {
            title: "Topic",
            value: (offset) => offset.topic,
            render: (offset) => <TopicLink name={offset.topic} />,
          },
          numberColumn("Partition", (offset) => offset.partition, String),
          ...(isShareGroup(group) ? shareColumns : consumerColumns),
          numberColumn("End offset", (offset) => offset.end_offset),
          numberColumn("Lag", (offset) => offset.lag),
          {
            title: "Time lag",
            kind: "number",
            startsDescending: true,
            value: (offset) => offset.lag_seconds,
            render: ({ committed, lag_seconds: seconds }) =>
              committed === null ? UNKNOWN : timeLagText({ seconds }),
          },
        ]}
      />
    </Card>
  );
}

/** The preview of a reset or a restore. */
export function OffsetChangeTable({ changes }: { changes: PlannedOffset[] }) {
  const signed = (value: number | null) => (value && value > 0 ? "+" : "") + count(value);
  return (
    <Card>
      <Table<PlannedOffset>
        label="new offsets"
        prefix="preview."
        hasFilter={false}
        rows={changes}
        rowKey={(change) => `${change.topic}-${change.partition}`}
        empty={<Empty title="No partition matches" />}
        columns={[
          { title: "Topic", value: (change) => change.topic },
          numberColumn("Partition", (change) => change.partition, String),
          numberColumn("Current", (change) => change.current),
          numberColumn(
            "New",
            (change) => change.target,
            (target) => (target === null ? "No offset" : count(target)),
          ),
          numberColumn(
            "Change",
            ({ current, target }) =>
              current === null || target === null ? null : target - current,
            signed,
          ),
        ]}
      />
    </Card>
  );
}

const TASK_COLUMNS: Column<MemberDetails>[] = [
  { title: "Active tasks", value: (member) => member.active_tasks.join(", ") || UNKNOWN },
  { title: "Standby tasks", value: (member) => member.standby_tasks.join(", ") || UNKNOWN },
];

export function MemberTable({ group }: { group: GroupDetails }) {
  return (
    <Card>
      <Table<MemberDetails>
        label="members"
        rows={group.members}
        rowKey={(member) => member.id}
        empty={<Empty title="No members">No consumer of this group is running.</Empty>}
        columns={[
          {
            title: "Client",
            value: (member) => member.client_id,
            render: (member) => <ClientLink id={member.client_id} />,
          },
          { title: "Member id", kind: "mono", value: (member) => member.id },
          { title: "Instance id", value: (member) => member.instance_id },
          { title: "Host", kind: "nowrap", value: (member) => member.host.replace(/^\//, "") },
          ...(isStreamsGroup(group) ? TASK_COLUMNS : []),
          { title: "Partitions", render: (member) => <Assignment member={member} /> },
        ]}
      />
    </Card>
  );
}

function Assignment({ member: { assignment } }: { member: MemberDetails }) {
  if (!assignment.length) return UNKNOWN;
  return [...new Set(assignment.map((assigned) => assigned.topic))].map((topic) => (
    <div key={topic}>
      <TopicLink name={topic} />{" "}
      {assignment
        .flatMap((assigned) => (assigned.topic === topic ? [assigned.partition] : []))
        .join(", ")}
    </div>
  ));
}
