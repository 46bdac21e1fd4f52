import { Link } from "react-router";
import { path } from "../../api/http";
import { useApi } from "../../api/queries";
import { StateBadge } from "../../components/indicators";
import { Card, Page } from "../../components/layout";
import { Empty, Loaded, Notice } from "../../components/states";
import { type Column, Table } from "../../components/Table";
import { type ConnectCluster, type Connector, overallState, runningTasks } from "./types";

const COLUMNS: Column<Connector & { cluster: string }>[] = [
  {
    title: "Connector",
    value: (it) => it.name,
    render: ({ cluster, name }) => <Link to={path`/connectors/${cluster}/${name}`}>{name}</Link>,
  },
  { title: "State", value: overallState, render: (it) => <StateBadge state={overallState(it)} /> },
  { title: "Type", value: (it) => it.type },
  { title: "Class", value: (it) => it.class?.split(".").at(-1) },
  { title: "Cluster", value: (it) => it.cluster },
  { title: "Running tasks", kind: "number", value: runningTasks },
];

export function ConnectorsPage() {
  const clusters = useApi<ConnectCluster[]>("/api/connect");
  return (
    <Page title="Connectors">
      <Loaded query={clusters}>{(data) => <ConnectorList clusters={data} />}</Loaded>
    </Page>
  );
}

function ConnectorList({ clusters }: { clusters: ConnectCluster[] }) {
  if (!clusters.length) {
    return (
      <Empty title="No Connect cluster is configured">
        Set <code>connect.NAME.url</code> in the gateway to see a cluster's connectors.
      </Empty>
    );
  }
  const failed = clusters.filter((cluster) => cluster.error);
  return (
    <>
      {failed.map(({ name, error }) => (
        <Notice key={name} tone="bad">
          Connect cluster {name} is unavailable: {error}
        </Notice>
      ))}
      <Card>
        <Table
          label="connectors"
          rows={clusters.flatMap(({ name, connectors }) =>
            connectors.map((it) => ({ ...it, cluster: name })),
          )}
          columns={COLUMNS}
          rowKey={(it) => path`${it.cluster}/${it.name}`}
          empty={<Empty title="No connectors" />}
        />
      </Card>
    </>
  );
}
