import type { Overview } from "../../api/generated";
import { useApi } from "../../api/queries";
import { useClusterUrl } from "../../api/session";
import { ConfigTable } from "../../components/ConfigTable";
import { Card, Page, Tabs } from "../../components/layout";
import { Loaded, Notice } from "../../components/states";
import { BrokerTable } from "./BrokerTable";

export function BrokersPage() {
  const cluster = useApi<Overview>("/api/cluster");
  return (
    <Page title="Brokers" description="Open a broker to see its disks and settings.">
      <Tabs
        tabs={{
          Brokers: (
            <Card>
              <Loaded query={cluster}>{(data) => <BrokerTable cluster={data} />}</Loaded>
            </Card>
          ),
          Settings: <ClusterSettings />,
        }}
      />
    </Page>
  );
}

function ClusterSettings() {
  const url = `${useClusterUrl()}/broker-configs`;
  return (
    <>
      <p className="muted">
        These settings apply to all brokers, unless they are changed on a broker's own page. Without
        a value here, each broker uses its configuration file.
      </p>
      <Notice tone="warn">
        If the Kubernetes operator manages this cluster, it reverts changes made here within about
        ten minutes. Change spec.config of the cluster's resource instead.
      </Notice>
      <ConfigTable
        listUrl="/api/cluster/settings"
        url={url}
        ownSource="DYNAMIC_DEFAULT_BROKER_CONFIG"
      />
    </>
  );
}
