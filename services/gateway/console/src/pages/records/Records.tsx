// The record browser of a topic. `RecordQuery` writes the search to the URL, and each new search
// mounts a new `Results`, which runs it with `useScan`.

import { useState } from "react";
import type { TopicDetails } from "../../api/generated";
import { Card } from "../../components/layout";
import { Empty, ErrorState, Loading, Notice } from "../../components/states";
import { useParameters } from "../../lib/url";
import { QUERY_DEFAULTS, RecordQuery } from "./RecordQuery";
import { RecordTable } from "./RecordTable";
import { ScanStatusBar } from "./ScanStatusBar";
import { type ScanRequest, useScan } from "./useScan";

export function Records({ topic, produced }: { topic: TopicDetails; produced: number }) {
  const [url, update] = useParameters();
  // Submitting an unchanged form reads the topic again.
  const [submissions, setSubmissions] = useState(0);
  const entries = Object.entries(QUERY_DEFAULTS).map(([name, fallback]) => [
    name,
    url.get(name) ?? fallback,
  ]);
  const values = Object.fromEntries(entries) as typeof QUERY_DEFAULTS;
  const { live, ...parameters } = values;
  if (values.offset || values.timestamp) parameters.from = "";
  const key = JSON.stringify([values, submissions, live ? 0 : produced]);

  function submit(next: typeof QUERY_DEFAULTS) {
    const changes = Object.entries(QUERY_DEFAULTS).map(([name, fallback]) => {
      const value = next[name as keyof typeof next];
      return [name, value === fallback ? "" : value] as const;
    });
    update({ ...Object.fromEntries(changes), page: "", open: "" }, { replace: false });
    setSubmissions(submissions + 1);
  }

  return (
    <>
      <Card>
        <RecordQuery topic={topic} values={values} onSubmit={submit} />
      </Card>
      <Results key={key} request={{ topic: topic.name, isTail: Boolean(live), parameters }} />
    </>
  );
}

function Results({ request }: { request: ScanRequest }) {
  const scan = useScan(request);
  if (scan.error && !scan.records.length)
    return (
      <Card>
        <ErrorState error={scan.error} retry={scan.resume} />
      </Card>
    );
  const empty = request.isTail ? (
    <Empty title="Waiting for records">New records appear here as they are written.</Empty>
  ) : scan.status === "running" ? (
    <Loading />
  ) : (
    <Empty title="No records found">Try another start position, or fewer filters.</Empty>
  );
  return (
    <Card>
      <ScanStatusBar scan={scan} request={request} />
      {scan.error && <Notice tone="bad">{scan.error.message}</Notice>}
      <RecordTable
        topic={request.topic}
        records={scan.records}
        isNewestFirst={request.isTail || request.parameters.from === "newest"}
        empty={empty}
      />
    </Card>
  );
}
