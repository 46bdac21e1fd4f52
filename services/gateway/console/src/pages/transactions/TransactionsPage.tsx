import { Link } from "react-router";
import type { TransactionSummary } from "../../api/generated";
import { path } from "../../api/http";
import { useApi } from "../../api/queries";
import { StateBadge } from "../../components/indicators";
import { Card, Page } from "../../components/layout";
import { BrokerLink } from "../../components/links";
import { Empty, Loaded } from "../../components/states";
import { type Column, numberColumn, Table } from "../../components/Table";

const COLUMNS: Column<TransactionSummary>[] = [
  {
    title: "Transactional id",
    value: (transaction) => transaction.id,
    render: ({ id }) => <Link to={path`/transactions/${id}`}>{id}</Link>,
  },
  {
    title: "State",
    value: (transaction) => transaction.state,
    render: (transaction) => <StateBadge state={transaction.state} />,
  },
  {
    title: "Coordinator",
    value: (transaction) => transaction.coordinator,
    render: (transaction) => <BrokerLink id={transaction.coordinator} />,
  },
  numberColumn("Producer id", (transaction) => transaction.producer_id, String),
];

export function TransactionsPage() {
  const transactions = useApi<TransactionSummary[]>("/api/transactions");
  return (
    <Page title="Transactions" description="The latest transaction of each transactional id.">
      <Card>
        <Loaded query={transactions}>
          {(data) => (
            <Table
              label="transactions"
              rows={data}
              columns={COLUMNS}
              rowKey={(transaction) => transaction.id}
              empty={
                <Empty title="No transactions">
                  Transactional ids that you may describe appear here.
                </Empty>
              }
            />
          )}
        </Loaded>
      </Card>
    </Page>
  );
}
