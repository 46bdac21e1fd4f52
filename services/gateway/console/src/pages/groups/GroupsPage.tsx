import { Link } from "react-router";
import { path } from "../../api/http";
import { useApi } from "../../api/queries";
import { StateBadge } from "../../components/indicators";
import { Card, Page } from "../../components/layout";
import { Empty, Loaded } from "../../components/states";
import { type Column, numberColumn, Table } from "../../components/Table";
import type { GroupSummary } from "./types";

const COLUMNS: Column<GroupSummary>[] = [
  {
    title: "Group",
    value: (it) => it.name,
    render: ({ name }) => <Link to={path`/groups/${name}`}>{name}</Link>,
  },
  { title: "State", value: (it) => it.state, render: (it) => <StateBadge state={it.state} /> },
  { title: "Type", value: (it) => it.type?.toLowerCase() },
  { title: "Protocol type", value: (it) => it.protocol_type || null },
  numberColumn("Lag", (it) => it.lag),
];

export function GroupsPage() {
  const groups = useApi<GroupSummary[]>("/api/groups");
  return (
    <Page title="Consumer groups">
      <Card>
        <Loaded query={groups}>
          {(data) => (
            <Table
              label="groups"
              rows={data}
              columns={COLUMNS}
              rowKey={(group) => group.name}
              empty={<Empty title="No groups">Groups that you may describe appear here.</Empty>}
            />
          )}
        </Loaded>
      </Card>
    </Page>
  );
}
