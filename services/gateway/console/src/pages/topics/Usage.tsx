import type { Traffic } from "../../api/generated";
import { path } from "../../api/http";
import { useApi } from "../../api/queries";
import { Card } from "../../components/layout";
import { Loaded, Notice } from "../../components/states";
import { type Column, numberColumn, Table } from "../../components/Table";
import { compact, plural } from "../../lib/format";
import { GroupList } from "../groups/GroupsPage";

const COLUMNS: Column<Traffic>[] = [
  { title: "In the last", render: (row) => plural(row.last_minutes, "minute") },
  numberColumn("Records", (row) => row.records),
  numberColumn("Records per second", (row) => row.records_per_second, compact),
];

/** A topic's recent traffic, and the groups that consume it. */
export function Usage({ topic }: { topic: string }) {
  const traffic = useApi<Traffic[]>(path`/api/topics/${topic}/traffic`);
  const method = <span className="muted">Estimated from offsets and record timestamps</span>;
  return (
    <>
      <Card title="Traffic" aside={method}>
        {traffic.data?.some((row) => row.records === null) && (
          <Notice tone="warn">
            The traffic is unknown, because some partitions do not respond.
          </Notice>
        )}
        <Loaded query={traffic}>
          {(rows) => (
            <Table
              label="traffic"
              prefix="traffic."
              hasFilter={false}
              rows={rows}
              columns={COLUMNS}
              rowKey={(row) => row.last_minutes}
              empty={null}
            />
          )}
        </Loaded>
      </Card>
      <GroupList topic={topic} />
    </>
  );
}
