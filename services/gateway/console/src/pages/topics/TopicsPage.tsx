import { Plus } from "lucide-react";
import type { TopicSummary } from "../../api/generated";
import { useApi } from "../../api/queries";
import { ChangeButton } from "../../components/ChangeButton";
import { Checkbox } from "../../components/fields";
import { Badge, StateBadge, Tile, Tiles } from "../../components/indicators";
import { Card, Page, Tabs } from "../../components/layout";
import { TopicLink } from "../../components/links";
import { Empty, Loaded } from "../../components/states";
import { type Column, numberColumn, Table } from "../../components/Table";
import { count, sum } from "../../lib/format";
import { useParameter } from "../../lib/url";
import { DeletedTopics } from "./DeletedTopics";
import { CreateTopicDialog } from "./dialogs";
import { rateColumns } from "./rates";
import { sizeColumns, SizeTiles } from "./sizes";

function health(topic: TopicSummary) {
  return topic.offline ? "offline" : topic.under_replicated ? "under-replicated" : "healthy";
}

const COLUMNS: Column<TopicSummary>[] = [
  {
    title: "Name",
    value: (topic) => topic.name,
    render: (topic) => (
      <span className="inline">
        <TopicLink name={topic.name} />
        {topic.is_internal && <Badge>Internal</Badge>}
      </span>
    ),
  },
  {
    title: "Health",
    value: (topic) => health(topic) + (topic.hot_partition ? ", hot partition" : ""),
    render: (topic) => (
      <span className="inline">
        <StateBadge state={health(topic)} />
        {topic.hot_partition && <Badge tone="warn">Hot partition</Badge>}
      </span>
    ),
  },
  numberColumn("Partitions", (topic) => topic.partitions),
  numberColumn("Replicas", (topic) => topic.replication_factor),
  ...rateColumns<TopicSummary>(),
];

export function TopicsPage() {
  const create = (
    <ChangeButton kind="primary" icon={Plus} label="Create topic">
      <CreateTopicDialog />
    </ChangeButton>
  );
  return (
    <Page title="Topics" actions={create}>
      <Tabs tabs={{ Current: <CurrentTopics />, Deleted: <DeletedTopics /> }} />
    </Page>
  );
}

function CurrentTopics() {
  const topics = useApi<TopicSummary[]>("/api/topics");
  return <Loaded query={topics}>{(data) => <TopicList all={data} />}</Loaded>;
}

function TopicList({ all }: { all: TopicSummary[] }) {
  const [showsInternal, setShowsInternal] = useParameter("internal");
  const topics = all.filter((topic) => showsInternal || !topic.is_internal);
  const underReplicated = sum(topics.map((topic) => topic.under_replicated)) ?? 0;
  return (
    <>
      <Tiles>
        <Tile label="Topics" value={count(topics.length)} />
        <Tile label="Partitions" value={count(sum(topics.map((topic) => topic.partitions)) ?? 0)} />
        <Tile
          label="Under-replicated"
          value={count(underReplicated)}
          tone={underReplicated ? "warn" : "good"}
        />
        <SizeTiles rows={topics} />
      </Tiles>
      <Card>
        <Table
          label="topics"
          rows={topics}
          columns={[...COLUMNS, ...sizeColumns(topics)]}
          rowKey={(topic) => topic.name}
          empty={<Empty title="No topics">Topics that you may describe appear here.</Empty>}
          toolbar={
            <Checkbox
              label="Show internal topics"
              checked={Boolean(showsInternal)}
              onChange={(event) => setShowsInternal(event.target.checked ? "1" : "")}
            />
          }
        />
      </Card>
    </>
  );
}
