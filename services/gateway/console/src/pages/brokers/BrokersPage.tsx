import type { Overview } from "../../api/generated";
import { useApi } from "../../api/queries";
import { Card, Page } from "../../components/layout";
import { Loaded } from "../../components/states";
import { BrokerTable } from "./BrokerTable";

export function BrokersPage() {
  const cluster = useApi<Overview>("/api/cluster");
  return (
    <Page title="Brokers" description="Open a broker to see its disks and settings.">
      <Card>
        <Loaded query={cluster}>{(data) => <BrokerTable cluster={data} />}</Loaded>
      </Card>
    </Page>
  );
}
