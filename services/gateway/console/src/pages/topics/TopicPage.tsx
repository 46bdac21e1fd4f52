import { Send, Trash2 } from "lucide-react";
import { useState } from "react";
import type { TopicDetails } from "../../api/generated";
import { path } from "../../api/http";
import { useApi, useIsMissing } from "../../api/queries";
import { protectionOf } from "../../api/registry";
import { useClusterUrl } from "../../api/session";
import { ChangeButton } from "../../components/ChangeButton";
import { ConfigTable } from "../../components/ConfigTable";
import { Tile, Tiles } from "../../components/indicators";
import { Page, Tabs } from "../../components/layout";
import { Loaded } from "../../components/states";
import { count, plural, sum } from "../../lib/format";
import { useSegment } from "../../lib/url";
import { ProduceDialog } from "../records/ProduceDialog";
import { Records } from "../records/Records";
import { TopicAcls } from "../security/AclsPage";
import { DeletedNamesake } from "./DeletedTopics";
import { DeleteTopicDialog } from "./DeleteTopicDialog";
import { MirrorPartitions, MirrorTiles, readOnlyReason } from "./Mirror";
import { Partitions } from "./Partitions";
import { HotPartitionNotice, RateTiles } from "./rates";
import { SizeTiles } from "./sizes";
import { Usage } from "./Usage";

export function TopicPage() {
  const name = useSegment(1);
  const topic = useApi<TopicDetails>(path`/api/topics/${name}`);
  const configsUrl = useClusterUrl() + path`/topics/${name}/configs`;
  // Each produced record repeats the search, so that the record appears.
  const [produced, setProduced] = useState(0);
  const protection = topic.data && protectionOf(topic.data);
  const readOnly = protection || (topic.data && readOnlyReason(topic.data));
  const isMissing = useIsMissing(topic);
  const actions = topic.data && !isMissing && (
    <>
      <ChangeButton kind="danger" icon={Trash2} label="Delete topic" disabledReason={protection}>
        <DeleteTopicDialog topic={topic.data} />
      </ChangeButton>
      <ChangeButton kind="primary" icon={Send} label="Produce record" disabledReason={readOnly}>
        <ProduceDialog topic={topic.data} onSuccess={() => setProduced(produced + 1)} />
      </ChangeButton>
    </>
  );
  return (
    <Page title={name} parent={{ to: "/topics", label: "Topics" }} actions={actions}>
      {isMissing && <DeletedNamesake name={name} />}
      <Loaded query={topic}>
        {(data) => (
          <>
            <HotPartitionNotice topic={data} />
            <TopicTiles topic={data} />
            <Tabs
              tabs={{
                Records: <Records topic={data} produced={produced} />,
                Partitions: <Partitions topic={data} />,
                ...(data.mirror && { Mirror: <MirrorPartitions mirror={data.mirror} /> }),
                Usage: <Usage topic={name} />,
                ACLs: <TopicAcls topic={name} />,
                Settings: (
                  <ConfigTable
                    listUrl={path`/api/topics/${name}/settings`}
                    url={configsUrl}
                    ownSource="DYNAMIC_TOPIC_CONFIG"
                  />
                ),
              }}
            />
          </>
        )}
      </Loaded>
    </Page>
  );
}

function TopicTiles({ topic: { partitions, mirror, rates } }: { topic: TopicDetails }) {
  // Compaction and transaction markers make this an upper bound.
  const records = partitions.map(({ start_offset: start, end_offset: end }) =>
    start === null || end === null ? null : end - start,
  );
  const underReplicated = partitions.filter(
    (partition) => partition.in_sync.length < partition.replicas.length,
  ).length;
  const unknown = records.filter((value) => value === null).length;
  return (
    <Tiles>
      <Tile
        label="Records (estimate)"
        value={count(sum(records))}
        note={unknown > 0 && `Not counted: ${plural(unknown, "unreachable partition")}`}
      />
      <SizeTiles rows={partitions} />
      <RateTiles rates={rates} />
      <Tile label="Partitions" value={count(partitions.length)} />
      <Tile label="Replication factor" value={count(partitions[0]?.replicas.length)} />
      <Tile
        label="Under-replicated"
        value={count(underReplicated)}
        tone={underReplicated ? "warn" : "good"}
      />
      {mirror && <MirrorTiles mirror={mirror} />}
    </Tiles>
  );
}
