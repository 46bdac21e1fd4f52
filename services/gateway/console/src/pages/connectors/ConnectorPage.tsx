import type { ClusterStatus, ConnectorStatus } from "../../api/generated";
import { useApi } from "../../api/queries";
import { path } from "../../api/http";
import { Code } from "../../components/Code";
import { StateBadge, Tile, Tiles } from "../../components/indicators";
import { Card, Page } from "../../components/layout";
import { Empty, Loaded, Notice } from "../../components/states";
import { Table } from "../../components/Table";
import { UNKNOWN, words } from "../../lib/format";
import { useSegment } from "../../lib/url";
import { ConnectorActions } from "./ConnectorActions";
import { lagText, overallState, readOnlyReason, runningTasks } from "./status";

export function ConnectorPage() {
  const [clusterName, name] = [useSegment(1), useSegment(2)];
  const url = path`/api/connect/${clusterName}/connectors/${name}`;
  const clusters = useApi<ClusterStatus[]>("/api/connect");
  const cluster = clusters.data?.find((cluster) => cluster.name === clusterName);
  const connector = cluster?.connectors.find((connector) => connector.name === name);
  const notice = cluster && connector && readOnlyReason(cluster, connector);
  return (
    <Page
      title={name}
      description={connector?.class}
      parent={{ to: "/connectors", label: "Connectors" }}
      actions={
        cluster &&
        connector && <ConnectorActions url={url} cluster={cluster} connector={connector} />
      }
    >
      <Loaded query={clusters}>
        {() =>
          connector ? (
            <>
              {notice && <Notice tone="info">{notice}</Notice>}
              <Tiles>
                <Tile label="State" value={<StateBadge state={overallState(connector)} />} />
                <Tile label="Type" value={words(connector.type ?? UNKNOWN)} />
                <Tile label="Running tasks" value={runningTasks(connector)} />
                <Tile label="Lag" value={lagText(connector)} />
                <Tile label="Cluster" value={clusterName} />
              </Tiles>
              <Tasks connector={connector} />
              <Settings url={`${url}/config`} />
            </>
          ) : (
            <Empty title="No such connector">{cluster?.error}</Empty>
          )
        }
      </Loaded>
    </Page>
  );
}

function Tasks({ connector }: { connector: ConnectorStatus }) {
  return (
    <Card title="Tasks">
      {connector.trace && (
        <div className="card-body">
          <Code label="Error of the connector" text={connector.trace} />
        </div>
      )}
      <Table
        label="tasks"
        prefix="tasks."
        hasFilter={false}
        rows={connector.tasks}
        rowKey={(task) => task.id}
        empty={<Empty title="No tasks" />}
        details={(task) =>
          task.trace && <Code label={`Error of task ${task.id}`} text={task.trace} />
        }
        columns={[
          { title: "Task", value: (task) => task.id },
          {
            title: "State",
            value: (task) => task.state,
            render: (task) => <StateBadge state={task.state} />,
          },
        ]}
      />
    </Card>
  );
}

function Settings({ url }: { url: string }) {
  const config = useApi<Record<string, string>>(url);
  return (
    <Card title="Settings">
      <Loaded query={config}>
        {(data) => (
          <Table
            label="settings"
            hasFilter={false}
            rows={Object.entries(data)}
            rowKey={([name]) => name}
            empty={<Empty title="No settings" />}
            columns={[
              { title: "Name", kind: "mono", value: ([name]) => name },
              { title: "Value", kind: "mono", value: ([, value]) => value },
            ]}
          />
        )}
      </Loaded>
    </Card>
  );
}
