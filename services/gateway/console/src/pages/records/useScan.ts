import { useEffect, useState } from "react";
import { readEvents } from "../../api/events";
import { ApiError, path, query } from "../../api/http";
import { checkSession } from "../../api/queries";
import type { KafkaRecord, ScanProgress } from "../../api/records";
import { RecordBuffer } from "./RecordBuffer";

const MAX_TAIL_RECORDS = 1000;
const MAX_SEARCH_RECORDS = 10_000;
/** A busy topic delivers far more records than a page can render one by one. */
const RENDER_INTERVAL_MS = 200;

export type ScanRequest = { topic: string; isTail: boolean; parameters: Record<string, string> };

/** "end", "limit", "bytes" and "time" are the gateway's reasons for ending a search. */
export type ScanStatus = "running" | "stopped" | "failed" | "end" | "limit" | "bytes" | "time";

type Outcome = { status: ScanStatus; progress?: ScanProgress; error?: Error };

export type Scan = Outcome & {
  records: KafkaRecord[];
  dropped: number;
  stop: () => void;
  /** Continues after what was scanned, and keeps the records found so far. */
  resume: () => void;
};

/** The newest matches arrive only at the end of a search, so continuing it would lose some. */
export function canContinue({ isTail, parameters }: ScanRequest) {
  return isTail || parameters.from !== "newest";
}

/** Runs a search or a tail while the component is mounted. Another request needs a new `key`. */
export function useScan(request: ScanRequest): Scan {
  const [buffer] = useState(
    () => new RecordBuffer(request.isTail ? MAX_TAIL_RECORDS : MAX_SEARCH_RECORDS),
  );
  const [records, setRecords] = useState<KafkaRecord[]>([]);
  const [outcome, setOutcome] = useState<Outcome>({ status: "running" });
  const isRunning = outcome.status === "running";

  useEffect(() => {
    if (!isRunning) return;
    const abort = new AbortController();
    let progress = canContinue(request) ? outcome.progress : undefined;
    const publish = (status: ScanStatus, error?: Error) => {
      if (abort.signal.aborted) return;
      setRecords(buffer.records());
      // A pending update must not undo `stop`.
      setOutcome((last) => (last.status === "running" ? { status, progress, error } : last));
    };
    const timer = setInterval(() => publish("running"), RENDER_INTERVAL_MS);

    async function read() {
      for await (const event of readEvents(scanUrl(request, progress?.cursor), abort.signal)) {
        if (event.name === "record") buffer.add(event.data);
        else if (event.name === "progress") progress = JSON.parse(event.data);
        else if (event.name === "error") throw ApiError.fromBody(JSON.parse(event.data));
        else if (event.name === "done") {
          const done: ScanProgress & { reason: ScanStatus } = JSON.parse(event.data);
          progress = done;
          return publish(done.reason);
        }
      }
      throw new ApiError(0, "The gateway closed the connection.");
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
  }, [isRunning]);

  return {
    ...outcome,
    records,
    dropped: buffer.dropped,
    stop: () => setOutcome(({ progress }) => ({ status: "stopped", progress })),
    resume: () => setOutcome(({ progress }) => ({ status: "running", progress })),
  };
}

function scanUrl({ topic, isTail, parameters }: ScanRequest, cursor?: string) {
  const { from, offset, timestamp, limit, ...rest } = parameters;
  const start = cursor ? { cursor } : isTail ? {} : { from, offset, timestamp };
  const endpoint = path`/api/topics/${topic}/${isTail ? "tail" : "search"}`;
  return endpoint + query({ ...rest, ...start, limit: isTail ? undefined : limit });
}
