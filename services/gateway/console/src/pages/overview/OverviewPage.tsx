import type { MetricsHistory, Overview } from "../../api/generated";
import { useApi } from "../../api/queries";
import { useSession } from "../../api/session";
import { Tile, Tiles } from "../../components/indicators";
import { Card, Page } from "../../components/layout";
import { Loaded } from "../../components/states";
import { bytes, count, sum } from "../../lib/format";
import { BrokerTable, storedBytes } from "../brokers/BrokerTable";
import { BackupCard } from "./BackupCard";
import { MetricCharts } from "./MetricCharts";
import { NeedsAttention } from "./NeedsAttention";
import { NextSteps } from "./NextSteps";
import { RebalancingCard } from "./RebalancingCard";

export function OverviewPage() {
  const cluster = useApi<Overview>("/api/cluster");
  const metrics = useApi<MetricsHistory>("/api/metrics");
  return (
    <Page title="Overview" description={`Cluster ${useSession().cluster_id}`}>
      <Loaded query={cluster}>
        {(data) => (
          <>
            <ClusterTiles cluster={data} />
            <NextSteps cluster={data} />
            <NeedsAttention />
            <MetricCharts metrics={metrics} />
            <Card title="Brokers">
              <BrokerTable cluster={data} />
            </Card>
            <BackupCard />
            {data.rebalancing && <RebalancingCard rebalancing={data.rebalancing} />}
          </>
        )}
      </Loaded>
    </Page>
  );
}

function ClusterTiles({ cluster }: { cluster: Overview }) {
  const { brokers, under_replicated, offline } = cluster;
  const up = brokers.filter((broker) => broker.is_up).length;
  return (
    <Tiles>
      <Tile
        label="Brokers up"
        value={`${up} of ${brokers.length}`}
        tone={up < brokers.length ? "bad" : undefined}
      />
      <Tile label="Topics" value={count(cluster.topics)} note="including internal topics" />
      <Tile label="Partitions" value={count(cluster.partitions)} />
      <Tile
        label="Under-replicated"
        value={count(under_replicated)}
        tone={under_replicated ? "warn" : "good"}
      />
      <Tile label="Offline partitions" value={count(offline)} tone={offline ? "bad" : "good"} />
      <Tile label="Stored data" value={bytes(sum(brokers.map(storedBytes)))} />
    </Tiles>
  );
}
