// Lists the deleted topics that the brokers still keep, and offers to undelete or purge them.

import { Trash2, Undo2 } from "lucide-react";
import { useState } from "react";
import { Link } from "react-router";
import type { DeletedTopicList, DeletedTopicSummary } from "../../api/generated";
import { path, query, request } from "../../api/http";
import { useApi } from "../../api/queries";
import { ChangeButton } from "../../components/ChangeButton";
import { Input } from "../../components/fields";
import { FormDialog } from "../../components/FormDialog";
import { Card } from "../../components/layout";
import { Empty, Loaded, Notice } from "../../components/states";
import { type Column, numberColumn, rankingColumn, Table } from "../../components/Table";
import { bytes, dateTime, duration } from "../../lib/format";
import { DELETED_TOPICS_URL, NEEDS_ALTER } from "./deletion";
import { UndeleteDialog } from "./UndeleteDialog";

const COLUMNS: Column<DeletedTopicSummary>[] = [
  {
    title: "Name",
    kind: "name",
    value: (topic) => `${topic.name} ${topic.id}`,
    render: (topic) => (
      <>
        <div>{topic.name}</div>
        <code className="muted">{topic.id}</code>
      </>
    ),
  },
  numberColumn("Partitions", (topic) => topic.partitions),
  rankingColumn("Size", (topic) => topic.size_bytes, bytes),
  {
    title: "Deleted by",
    value: (topic) => topic.deleted_by,
    render: (topic) => (
      <div className="truncated" title={topic.deleted_by}>
        {topic.deleted_by}
      </div>
    ),
  },
  {
    title: "Deleted at",
    kind: "nowrap",
    startsDescending: true,
    value: (topic) => topic.deleted_at_ms,
    render: (topic) => dateTime(topic.deleted_at_ms),
  },
  {
    title: "Kept until",
    kind: "nowrap",
    value: (topic) => topic.kept_until_ms ?? Number.MAX_SAFE_INTEGER,
    render: ({ kept_until_ms: ms }) => (ms === null ? "It is purged" : dateTime(ms)),
  },
];

export function DeletedTopics() {
  const deleted = useApi<DeletedTopicList>(DELETED_TOPICS_URL);
  return <Loaded query={deleted}>{(data) => <DeletedTopicTable deleted={data} />}</Loaded>;
}

function DeletedTopicTable({ deleted }: { deleted: DeletedTopicList }) {
  const controls: Column<DeletedTopicSummary> = {
    title: "Actions",
    kind: "controls",
    render: (topic) => (
      <>
        <ChangeButton
          icon={Undo2}
          label="Undelete"
          disabledReason={!deleted.may_undelete && NEEDS_ALTER}
        >
          <UndeleteDialog topic={topic} />
        </ChangeButton>{" "}
        <ChangeButton kind="danger" icon={Trash2} label="Purge">
          <PurgeDialog topic={topic} />
        </ChangeButton>
      </>
    ),
  };
  return (
    <>
      <p className="muted">{retentionText(deleted.retention_ms)}</p>
      <Card>
        <Table
          label="deleted topics"
          defaultSort="-deleted at"
          rows={deleted.topics}
          columns={[...COLUMNS, controls]}
          rowKey={(topic) => topic.id}
          empty={<Empty title="No deleted topics" />}
        />
      </Card>
    </>
  );
}

function retentionText(retentionMs: number | null) {
  if (retentionMs === null) return "Only Millrace's brokers keep deleted topics.";
  if (retentionMs === 0) {
    return "This cluster keeps no deleted topics. See millrace.deleted.topic.retention.ms.";
  }
  return (
    `A deleted topic that has records is kept for ${duration(retentionMs)}. ` +
    "A full disk or a limit of the cluster can remove it earlier."
  );
}

function PurgeDialog({ topic }: { topic: DeletedTopicSummary }) {
  const url = DELETED_TOPICS_URL + path`/${topic.id}`;
  const [typed, setTyped] = useState("");
  return (
    <FormDialog
      title="Purge topic"
      submitLabel="Purge"
      isDestructive
      canSubmit={typed === topic.name}
      submit={() => request("DELETE", url).then(() => `Purged topic ${topic.name}.`)}
    >
      <p>
        This permanently removes <strong>{topic.name}</strong>, which was deleted at{" "}
        {dateTime(topic.deleted_at_ms)}, and all of its records. It cannot be undone.
      </p>
      <Input
        label="Type the topic's name to confirm"
        value={typed}
        onChange={(event) => setTyped(event.target.value)}
      />
    </FormDialog>
  );
}

/** Tells the visitor of a missing topic's page that a deleted topic of that name is kept. */
export function DeletedNamesake({ name }: { name: string }) {
  const deleted = useApi<DeletedTopicList>(DELETED_TOPICS_URL);
  const topic = deleted.data?.topics.find((kept) => kept.name === name);
  if (!topic) return null;
  return (
    <Notice tone="info">
      {topic.deleted_by} deleted this topic at {dateTime(topic.deleted_at_ms)}. It is among the{" "}
      <Link to={`/topics${query({ tab: "deleted", q: name })}`}>topics that can be undeleted</Link>.
    </Notice>
  );
}
