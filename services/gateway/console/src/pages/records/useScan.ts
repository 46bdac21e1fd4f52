// A scan is a search or a live tail of a topic. The gateway streams records and progress as
// server-sent events. Each progress event has a cursor, from which a stopped or failed scan
// resumes on a new connection.

import { useEffect, useEffectEvent, useState } from "react";
import { readEvents } from "../../api/events";
import type { ApiError as ErrorBody, Reason, RecordPage, RecordView } from "../../api/generated";
import { ApiError, hasStatus, path, query } from "../../api/http";
import { checkSession } from "../../api/queries";
import { RecordBuffer } from "./RecordBuffer";

const MAX_TAIL_RECORDS = 1000;
const MAX_SEARCH_RECORDS = 10_000;
/** A busy topic delivers far more records than a page can render one by one. */
const RENDER_INTERVAL_MS = 200;

export type ScanRequest = { topic: string; isTail: boolean; parameters: Record<string, string> };

/** A search that the gateway has ended has the reason as its status. */
export type ScanStatus = "running" | "stopped" | "failed" | Reason;

/** The data of a `progress` or `done` event. */
export type Progress = Omit<RecordPage, "records">;

type Outcome = { status: ScanStatus; progress?: Progress; error?: Error };

export type Scan = Outcome & {
  records: RecordView[];
  dropped: number;
  stop: () => void;
  /** Whether a tail's position no longer exists, so that `resume` starts a new tail. */
  mustRestart: boolean;
  /** Continues after what was scanned, and keeps the records found so far. */
  resume: () => void;
};

/** The newest matches arrive only at the end of a search, so continuing it would lose some. */
export function canContinue({ isTail, parameters }: ScanRequest) {
  return isTail || parameters.from !== "newest";
}

/** Runs a search or a tail while the component is mounted. Another request needs a new `key`. */
export function useScan(request: ScanRequest): Scan {
  const newBuffer = () => new RecordBuffer(request.isTail ? MAX_TAIL_RECORDS : MAX_SEARCH_RECORDS);
  const [buffer, setBuffer] = useState(newBuffer);
  const [records, setRecords] = useState<RecordView[]>([]);
  const [outcome, setOutcome] = useState<Outcome>({ status: "running" });
  const isRunning = outcome.status === "running";

  // Progress must not restart the scan, so the effect reads it only when a connection opens.
  const startingPoint = useEffectEvent(() => {
    const progress = canContinue(request) ? outcome.progress : undefined;
    return { progress, url: scanUrl(request, progress?.cursor) };
  });

  useEffect(() => {
    if (!isRunning) return;
    const abort = new AbortController();
    const start = startingPoint();
    let progress = start.progress;
    const publish = (status: ScanStatus, error?: Error) => {
      if (abort.signal.aborted) return;
      setRecords(buffer.records());
      // A pending update must not undo `stop`.
      setOutcome((last) => (last.status === "running" ? { status, progress, error } : last));
    };
    const timer = setInterval(() => publish("running"), RENDER_INTERVAL_MS);

    async function read() {
      for await (const event of readScan(start.url, abort.signal)) {
        if (typeof event === "string") buffer.add(event);
        // A resumed scan extends its page, which still starts at the same place.
        else progress = { ...event, page_start: (start.progress ?? event).page_start };
      }
      publish(progress!.reason!);
    }
    read().catch((error: Error) => {
      checkSession(error);
      publish("failed", error);
    });

    // Closing the connection cancels the scan in the gateway.
    return () => {
      clearInterval(timer);
      abort.abort();
    };
  }, [isRunning, buffer]);

  const mustRestart = request.isTail && hasStatus(outcome.error, 400);
  function resume() {
    if (!mustRestart) return setOutcome(({ progress }) => ({ status: "running", progress }));

    // The old records would conceal the gap, and a recreated topic reuses their offsets.
    setBuffer(newBuffer());
    setRecords([]);
    setOutcome({ status: "running" });
  }

  return {
    ...outcome,
    records,
    dropped: buffer.dropped,
    stop: () => setOutcome(({ progress }) => ({ status: "stopped", progress })),
    mustRestart,
    resume,
  };
}

/** Yields the JSON text of each record, and each report of progress. The last one has a reason. */
export async function* readScan(
  url: string,
  signal: AbortSignal,
): AsyncGenerator<string | Progress> {
  for await (const event of readEvents(url, signal)) {
    if (event.name === "record") yield event.data;
    else if (event.name === "error") {
      const body = JSON.parse(event.data) as ErrorBody;
      throw ApiError.fromCode(body.error_code, body.message);
    } else if (event.name === "progress" || event.name === "done") {
      yield JSON.parse(event.data) as Progress;
      if (event.name === "done") return;
    }
  }
  throw new ApiError(0, "The gateway closed the connection.");
}

export function scanUrl({ topic, isTail, parameters }: ScanRequest, cursor?: string) {
  const { from, offset, timestamp, limit, ...rest } = parameters;
  const start = cursor ? { cursor } : isTail ? {} : { from, offset, timestamp };
  const endpoint = path`/api/topics/${topic}/${isTail ? "tail" : "search"}`;
  return endpoint + query({ ...rest, ...start, limit: isTail ? undefined : limit });
}
