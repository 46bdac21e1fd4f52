import type { Broker, Cluster, Disk } from "../../api/cluster";
import { Badge, ProgressBar, StateBadge } from "../../components/indicators";
import { BrokerLink } from "../../components/links";
import { Empty } from "../../components/states";
import { numberColumn, Table } from "../../components/Table";
import { bytes, sum, UNKNOWN } from "../../lib/format";

export function storedBytes(broker: Broker) {
  return sum((broker.disks ?? []).map((disk) => disk.size_bytes));
}

export function brokerState(broker: Broker) {
  return broker.is_up ? broker.state : "down";
}

/** A broker that is down has no address in the metadata. */
export function brokerAddress(broker: Broker) {
  return broker.host ? `${broker.host}:${broker.port}` : UNKNOWN;
}

export function BrokerTable({ cluster }: { cluster: Cluster }) {
  return (
    <Table<Broker>
      label="brokers"
      hasFilter={false}
      rows={cluster.brokers}
      rowKey={(broker) => broker.id}
      empty={<Empty title="No brokers" />}
      columns={[
        {
          title: "Broker",
          value: (it) => it.id,
          render: ({ id }) => (
            <span className="inline">
              <BrokerLink id={id} />
              {id === cluster.controller && <Badge tone="info">Controller</Badge>}
            </span>
          ),
        },
        {
          title: "State",
          value: brokerState,
          render: (it) => <StateBadge state={brokerState(it)} />,
        },
        { title: "Address", kind: "mono", value: brokerAddress },
        { title: "Rack", value: (it) => it.rack },
        numberColumn("Replicas", (it) => it.replicas),
        numberColumn("Leaders", (it) => it.leaders),
        numberColumn("Data", storedBytes, bytes),
        { title: "Disks", render: (it) => <DiskUsage disks={it.disks ?? []} /> },
      ]}
    />
  );
}

export function DiskUsage({ disks }: { disks: Disk[] }) {
  if (disks.some((disk) => disk.error)) return <StateBadge state="failed" />;
  const total = sum(disks.map((disk) => disk.total_bytes));
  const free = sum(disks.map((disk) => disk.usable_bytes));
  if (!total || free === null) return UNKNOWN;
  const tone = free < total * 0.1 ? "bad" : free < total * 0.2 ? "warn" : "info";
  return (
    <span className="inline">
      <ProgressBar label="Used disk space" value={total - free} max={total} tone={tone} />
      <span className="muted">{bytes(free)} free</span>
    </span>
  );
}
