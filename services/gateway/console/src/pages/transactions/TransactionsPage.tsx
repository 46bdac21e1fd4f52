import { Link } from "react-router";
import { path } from "../../api/http";
import { useApi } from "../../api/queries";
import { StateBadge } from "../../components/indicators";
import { Card, Page } from "../../components/layout";
import { BrokerLink } from "../../components/links";
import { Empty, Loaded } from "../../components/states";
import { type Column, numberColumn, Table } from "../../components/Table";

export type TransactionSummary = {
  id: string;
  state: string;
  coordinator: number;
  producer_id: number;
};

const COLUMNS: Column<TransactionSummary>[] = [
  {
    title: "Transactional id",
    value: (it) => it.id,
    render: ({ id }) => <Link to={path`/transactions/${id}`}>{id}</Link>,
  },
  { title: "State", value: (it) => it.state, render: (it) => <StateBadge state={it.state} /> },
  {
    title: "Coordinator",
    value: (it) => it.coordinator,
    render: (it) => <BrokerLink id={it.coordinator} />,
  },
  numberColumn("Producer id", (it) => it.producer_id, String),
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
