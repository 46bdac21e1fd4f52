import { Settings, Undo2 } from "lucide-react";
import type { GroupSummary } from "../../api/generated";
import { path } from "../../api/http";
import { useApi } from "../../api/queries";
import { ChangeButton } from "../../components/ChangeButton";
import { Card, Page } from "../../components/layout";
import { GroupLink } from "../../components/links";
import { Empty, Loaded, Notice } from "../../components/states";
import { type Column, Table } from "../../components/Table";
import { useHealth } from "../../shell/OutageBanner";
import { ConfigureGroupDialog } from "./GroupSettings";
import { lagNote, lagText, timeLagText } from "./lag";
import {
  backlogProblems,
  GroupState,
  HISTORY_UNKNOWN,
  KEEPS_REBALANCING,
  type Problem,
  ProblemBadge,
} from "./problems";
import { FindDeletedGroupDialog } from "./SavedOffsets";

/** Returns the badges that follow a group's state: its problems, and inconclusive checks. */
function remarks(group: GroupSummary): Problem[] {
  const problems = backlogProblems(group);
  if (!group.has_rebalance_history) {
    const explanation = "The coordinator did not answer in time, or is not a Millrace broker.";
    problems.push({ label: HISTORY_UNKNOWN, tone: "neutral", explanation });
  }

  // Without a computed lag, the Lag column already says that the group was not checked.
  if (group.is_blocked === null && group.lag_status === "computed") {
    const explanation = "An open transaction may block the group. Open the group to find out.";
    problems.push({ label: "Transactions not checked", tone: "neutral", explanation });
  }
  return problems;
}

const COLUMNS: Column<GroupSummary>[] = [
  {
    title: "Group",
    value: (group) => group.name,
    render: ({ name }) => <GroupLink name={name} />,
  },
  {
    title: "State",
    value: (group) =>
      [
        group.rebalance_warning ? KEEPS_REBALANCING : group.state,
        ...remarks(group).map((remark) => remark.label),
      ].join(" "),
    render: (group) => (
      <span className="inline">
        <GroupState
          state={group.state}
          warning={group.rebalance_warning}
          hasHistory={group.has_rebalance_history}
        />
        {remarks(group).map((remark) => (
          <ProblemBadge key={remark.label} problem={remark} />
        ))}
      </span>
    ),
  },
  { title: "Type", value: (group) => group.type?.toLowerCase() },
  { title: "Protocol type", value: (group) => group.protocol_type || null },
  {
    title: "Lag",
    kind: "number",
    value: (group) => group.lag,
    render: (group) => <span title={lagNote(group)}>{lagText(group)}</span>,
  },
  {
    title: "Time lag",
    kind: "number",
    startsDescending: true,
    value: (group) => group.time_lag?.seconds,
    render: (group) => timeLagText(group.time_lag),
  },
];

export function GroupsPage() {
  const actions = (
    <>
      <ChangeButton icon={Undo2} label="Restore group">
        <FindDeletedGroupDialog />
      </ChangeButton>
      <ChangeButton icon={Settings} label="Configure group">
        <ConfigureGroupDialog />
      </ChangeButton>
    </>
  );
  return (
    <Page title="Consumer groups" actions={actions}>
      <GroupList />
    </Page>
  );
}

/** All groups, or those that consume `topic` with their lag in that topic. */
export function GroupList({ topic }: { topic?: string }) {
  const groups = useApi<GroupSummary[]>(topic ? path`/api/topics/${topic}/groups` : "/api/groups");
  const isUncertain = topic && groups.data?.some((group) => group.lag_status !== "computed");
  const health = useHealth();
  const isOutage = Boolean(health.failure || health.data?.problems.length);
  const empty = isOutage ? (
    <Empty title="No reachable groups" />
  ) : (
    <Empty title="No groups">Groups that you may describe appear here.</Empty>
  );
  return (
    <Card title={topic && "Groups that consume this topic"}>
      {isUncertain && (
        <Notice tone="warn">
          Groups whose lag could not be computed are listed too, and may not consume this topic.
        </Notice>
      )}
      {isOutage && (
        <Notice tone="warn">
          During the outage, groups without a reachable coordinator are not listed.
        </Notice>
      )}
      <Loaded query={groups}>
        {(data) => (
          <Table
            label="groups"
            rows={data}
            columns={COLUMNS}
            rowKey={(group) => group.name}
            empty={empty}
          />
        )}
      </Loaded>
    </Card>
  );
}
