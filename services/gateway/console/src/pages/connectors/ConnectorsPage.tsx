import { Plus } from "lucide-react";
import { Link } from "react-router";
import type { ClusterStatus, ConnectorStatus } from "../../api/generated";
import { path } from "../../api/http";
import { useApi } from "../../api/queries";
import { ChangeButton } from "../../components/ChangeButton";
import { Badge, StateBadge } from "../../components/indicators";
import { Card, Page } from "../../components/layout";
import { Empty, Loaded, Notice } from "../../components/states";
import { type Column, Table } from "../../components/Table";
import { ConnectorDialog } from "./ConnectorDialog";
import { lagText, overallState, retryCause, runningTasks } from "./status";

const COLUMNS: Column<ConnectorStatus & { cluster: string }>[] = [
  {
    title: "Connector",
    value: (connector) => connector.name,
    render: ({ cluster, name, managed }) => (
      <span className="inline">
        <Link to={path`/connectors/${cluster}/${name}`}>{name}</Link>
        {managed && <Badge>Managed by the operator</Badge>}
      </span>
    ),
  },
  {
    title: "State",
    value: overallState,
    render: (connector) => <StateBadge state={overallState(connector)} />,
  },
  { title: "Type", value: (connector) => connector.type },
  { title: "Class", value: (connector) => connector.class?.split(".").at(-1) },
  { title: "Cluster", value: (connector) => connector.cluster },
  { title: "Running tasks", kind: "number", value: runningTasks },
  { title: "Lag", kind: "number", value: (connector) => connector.lag, render: lagText },
  { title: "Retrying because", kind: "preview", value: retryCause },
];

export function ConnectorsPage() {
  const clusters = useApi<ClusterStatus[]>("/api/connect");
  const writable = (clusters.data ?? []).filter((cluster) => !cluster.read_only && !cluster.error);
  return (
    <Page
      title="Connectors"
      actions={
        <ChangeButton
          kind="primary"
          icon={Plus}
          label="Create connector"
          disabledReason={
            !writable.length && "No Connect cluster accepts changes from the console."
          }
        >
          <ConnectorDialog clusters={writable.map((cluster) => cluster.name)} />
        </ChangeButton>
      }
    >
      <Loaded query={clusters}>{(data) => <ConnectorList clusters={data} />}</Loaded>
    </Page>
  );
}

function ConnectorList({ clusters }: { clusters: ClusterStatus[] }) {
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
            connectors.map((connector) => ({ ...connector, cluster: name })),
          )}
          columns={COLUMNS}
          rowKey={(connector) => path`${connector.cluster}/${connector.name}`}
          empty={<Empty title="No connectors" />}
        />
      </Card>
    </>
  );
}
