import { Ban } from "lucide-react";
import type { PartitionRef, TransactionDetails } from "../../api/generated";
import { path, request } from "../../api/http";
import { useApi } from "../../api/queries";
import { ChangeButton } from "../../components/ChangeButton";
import { FormDialog } from "../../components/FormDialog";
import { StateBadge, Tile, Tiles } from "../../components/indicators";
import { Card, Page } from "../../components/layout";
import { BrokerLink, TopicLink } from "../../components/links";
import { Empty, Loaded } from "../../components/states";
import { numberColumn, Table } from "../../components/Table";
import { duration, timestamp } from "../../lib/format";
import { useSegment } from "../../lib/url";

export function TransactionPage() {
  const id = useSegment(1);
  const url = path`/api/transactions/${id}`;
  const transaction = useApi<TransactionDetails>(url);
  const started = transaction.data?.start_time_ms;
  const abort = (
    <ChangeButton
      kind="danger"
      icon={Ban}
      label="Abort transaction"
      disabledReason={transaction.data?.state !== "Ongoing" && "No transaction is open."}
    >
      <FormDialog
        title="Abort transaction"
        submitLabel="Abort"
        isDestructive
        submit={() => request("POST", `${url}/abort`).then(() => "Aborted the transaction.")}
      >
        <p>
          This discards the open transaction of <strong>{id}</strong> and fences its producer, which
          must then restart.
        </p>
      </FormDialog>
    </ChangeButton>
  );
  return (
    <Page
      title={id}
      description={started && `Started at ${timestamp(started)}`}
      parent={{ to: "/transactions", label: "Transactions" }}
      actions={abort}
    >
      <Loaded query={transaction}>{(data) => <Details transaction={data} />}</Loaded>
    </Page>
  );
}

function Details({ transaction }: { transaction: TransactionDetails }) {
  return (
    <>
      <Tiles>
        <Tile label="State" value={<StateBadge state={transaction.state} />} />
        <Tile label="Producer id" value={transaction.producer_id} />
        <Tile label="Producer epoch" value={transaction.producer_epoch} />
        <Tile label="Timeout" value={duration(transaction.timeout_ms)} />
        <Tile label="Coordinator" value={<BrokerLink id={transaction.coordinator} />} />
      </Tiles>
      <Card title="Partitions in the transaction">
        <Table<PartitionRef>
          label="partitions"
          hasFilter={false}
          rows={transaction.partitions}
          rowKey={(partition) => `${partition.topic}-${partition.partition}`}
          empty={<Empty title="No partitions" />}
          columns={[
            {
              title: "Topic",
              value: (partition) => partition.topic,
              render: (partition) => <TopicLink name={partition.topic} />,
            },
            numberColumn("Partition", (partition) => partition.partition, String),
          ]}
        />
      </Card>
    </>
  );
}
