import type { BrokerSummary, Disk, Overview } from "../../api/generated";
import { useApi } from "../../api/queries";
import { useClusterUrl } from "../../api/session";
import { ConfigTable } from "../../components/ConfigTable";
import { StateBadge, Tile, Tiles } from "../../components/indicators";
import { Card, Page } from "../../components/layout";
import { Empty, Loaded } from "../../components/states";
import { numberColumn, Table } from "../../components/Table";
import { bytes, count, UNKNOWN } from "../../lib/format";
import { useSegment } from "../../lib/url";
import { brokerAddress, DiskUsage, storedBytes } from "./BrokerTable";

export function BrokerPage() {
  const id = useSegment(1);
  const cluster = useApi<Overview>("/api/cluster");
  const broker = cluster.data?.brokers.find((broker) => String(broker.id) === id);
  return (
    <Page
      title={`Broker ${id}`}
      description={broker && brokerAddress(broker)}
      parent={{ to: "/brokers", label: "Brokers" }}
    >
      <Loaded query={cluster}>
        {() => (broker ? <BrokerDetails broker={broker} /> : <Empty title="No such broker" />)}
      </Loaded>
    </Page>
  );
}

function BrokerDetails({ broker }: { broker: BrokerSummary }) {
  const configsUrl = `${useClusterUrl()}/brokers/${broker.id}/configs`;
  return (
    <>
      <Tiles>
        <Tile label="State" value={<StateBadge state={broker.state} />} />
        <Tile label="Rack" value={broker.rack ?? UNKNOWN} />
        <Tile label="Replicas" value={count(broker.replicas)} />
        <Tile label="Leaders" value={count(broker.leaders)} />
        <Tile label="Stored data" value={bytes(storedBytes(broker))} />
      </Tiles>
      {broker.disks && (
        <Card>
          <Table<Disk>
            label="disks"
            prefix="disks."
            hasFilter={false}
            rows={broker.disks}
            rowKey={(disk) => disk.path}
            empty={<Empty title="No log directories" />}
            columns={[
              { title: "Log directory", kind: "mono", value: (disk) => disk.path },
              numberColumn("Data", (disk) => disk.size_bytes, bytes),
              numberColumn("Capacity", (disk) => disk.total_bytes, bytes),
              { title: "Usage", render: (disk) => disk.error ?? <DiskUsage disks={[disk]} /> },
            ]}
          />
        </Card>
      )}
      {broker.state === "down" ? (
        <Empty title="Settings are unavailable">Only the broker itself can report them.</Empty>
      ) : (
        <ConfigTable
          listUrl={`/api/brokers/${broker.id}/settings`}
          url={configsUrl}
          ownSource="DYNAMIC_BROKER_CONFIG"
        />
      )}
    </>
  );
}
