// The record browser of a topic. `RecordQuery` writes the search to the URL, and each new search
// mounts a new `Results`. Each page of those mounts a `ResultPage`, which reads it with `useScan`.

import { useState } from "react";
import type { RecordView, TopicDetails } from "../../api/generated";
import { hasStatus } from "../../api/http";
import { recordId } from "../../api/records";
import { CloseDialog } from "../../components/CloseDialog";
import { Card } from "../../components/layout";
import { Empty, ErrorState, Loading, Notice } from "../../components/states";
import { useParameters } from "../../lib/url";
import { ExportButtons } from "./ExportButtons";
import { MissingRecords } from "./MissingRecords";
import { adjacentPage, type Page } from "./paging";
import { ProduceDialog } from "./ProduceDialog";
import { QUERY_DEFAULTS, RecordQuery, useQueryForm } from "./RecordQuery";
import { RecordTable } from "./RecordTable";
import { ReplayButton } from "./ReplayDialog";
import { ScanStatusBar } from "./ScanStatusBar";
import { type ScanRequest, useScan } from "./useScan";

/** A page of large records ends at this size, so that it loads quickly. */
const MAX_PAGE_BYTES = 8 * 1024 * 1024;

export function Records({ topic, produced }: { topic: TopicDetails; produced: number }) {
  const [url, update] = useParameters();
  // Submitting an unchanged form reads the topic again.
  const [submissions, setSubmissions] = useState(0);
  // The dialog is outside the table, because a tail can drop the copied record's row.
  const [original, setOriginal] = useState<RecordView>();
  const entries = Object.entries(QUERY_DEFAULTS).map(([name, fallback]) => [
    name,
    url.get(name) ?? fallback,
  ]);
  const values = Object.fromEntries(entries) as typeof QUERY_DEFAULTS;
  const form = useQueryForm(values);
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
        <RecordQuery topic={topic} form={form} onSubmit={submit} />
      </Card>
      <Results
        key={key}
        request={{ topic: topic.name, isTail: Boolean(live), parameters }}
        isEdited={form.isEdited}
        onCopy={setOriginal}
      />
      {original && (
        <CloseDialog value={() => setOriginal(undefined)}>
          <ProduceDialog
            topic={topic}
            original={original}
            onSuccess={() => setSubmissions(submissions + (live ? 0 : 1))}
          />
        </CloseDialog>
      )}
    </>
  );
}

type ResultsProps = {
  request: ScanRequest;
  /** Whether the form has changes that `request` lacks. */
  isEdited: boolean;
  onCopy: (record: RecordView) => void;
};

function Results(props: ResultsProps) {
  const [, update] = useParameters();
  const [{ page, turns }, setState] = useState<{ page: Page; turns: number }>({
    page: { position: {} },
    turns: 0,
  });
  function turn(next: Page) {
    update({ page: "", open: "" });
    setState({ page: next, turns: turns + 1 });
  }
  return <ResultPage key={turns} page={page} onTurn={turn} {...props} />;
}

type PageProps = ResultsProps & { page: Page; onTurn: (page: Page) => void };

function ResultPage({ request, isEdited, page, onTurn, onCopy }: PageProps) {
  const parameters: Record<string, string> = { ...request.parameters, ...page.position };
  if (!request.isTail) {
    parameters.max_bytes = String(MAX_PAGE_BYTES);
    parameters.order = "time";
  }
  const pageRequest = { ...request, parameters };
  const scan = useScan(pageRequest);
  const [selectedIds, setSelectedIds] = useState<string[]>([]);

  if (hasStatus(scan.error, 422))
    return (
      <Card>
        <Notice tone="bad">
          <strong>The search is not valid.</strong>
          <pre className="search-error">{scan.error?.message}</pre>
        </Notice>
      </Card>
    );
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

  const isDescending = request.isTail || request.parameters.from === "newest";
  const isRanked = !request.isTail && parameters.from === "newest";
  const directions = ["Older", "Newer"] as const;
  const pager = (isDescending ? directions.toReversed() : directions).map((direction) => {
    const next = adjacentPage(page, parameters, scan, direction);
    return (
      <button key={direction} className="button" disabled={!next} onClick={() => onTurn(next!)}>
        {direction}
      </button>
    );
  });

  return (
    <Card>
      <ScanStatusBar scan={scan} request={pageRequest}>
        {!request.isTail && pager}
        <ExportButtons request={request} records={scan.records} />
        {!request.isTail && (
          <ReplayButton
            request={request}
            shown={scan.records}
            selected={scan.records.filter((record) => selectedIds.includes(recordId(record)))}
            disabledReason={
              isEdited
                ? "Click Search to apply your changes first."
                : scan.status === "running" && "Wait for the search, or cancel it."
            }
          />
        )}
      </ScanStatusBar>
      {scan.error && <Notice tone="bad">{scan.error.message}</Notice>}
      {isEdited && <Notice tone="info">Your changes to the search are not applied yet.</Notice>}
      {scan.progress && <MissingRecords progress={scan.progress} />}
      <RecordTable
        topic={request.topic}
        records={scan.records}
        order={!isDescending ? "time" : isRanked ? "newest" : "-time"}
        empty={empty}
        selection={request.isTail ? undefined : { ids: selectedIds, onChange: setSelectedIds }}
        onCopy={onCopy}
      />
    </Card>
  );
}
