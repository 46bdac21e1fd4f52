// Reads all matches of a search, with as many requests as the gateway's limits make necessary.

import type { RecordView } from "../../api/generated";
import { partitionList } from "./MissingRecords";
import { type Progress, readScan, type ScanRequest, scanUrl } from "./useScan";

const RECORDS_PER_REQUEST = "10000";
/** A transactional producer nearly always has a transaction open, but usually commits it soon. */
const MAX_TRANSACTION_WAITS = 3;
const TRANSACTION_WAIT_MS = 1000;

/**
 * Yields the matches from the search's start, which for "newest" is the oldest record. Throws after
 * the last one if a partition was unavailable, or if an open transaction hides records.
 */
export async function* wholeSearch(
  { topic, parameters }: ScanRequest,
  signal: AbortSignal,
  onProgress?: (progress: Progress) => void,
): AsyncGenerator<RecordView> {
  const search = (parameters: Record<string, string>, cursor?: string) =>
    readScan(scanUrl({ topic, isTail: false, parameters }, cursor), signal);

  // The end is fixed first, because the search might never catch up with a busy topic.
  let before = "";
  const logEnd = { from: "latest", offset: "", timestamp: "", isolation: "read_uncommitted" };
  for await (const event of search({ ...parameters, ...logEnd })) {
    if (typeof event !== "string") before = event.cursor;
  }

  const all = { ...parameters, from: "", before, limit: RECORDS_PER_REQUEST };
  let cursor = "";
  let waits = 0;
  while (true) {
    for await (const event of search(all, cursor)) {
      if (typeof event === "string") {
        yield JSON.parse(event) as RecordView;
        continue;
      }
      cursor = event.cursor;
      onProgress?.(event);

      if (event.reason === "end") {
        const hidden = event.open_transactions.map(({ partition }) => partition);
        if (!hidden.length) return;
        if (++waits > MAX_TRANSACTION_WAITS) {
          const problem = `An open transaction hides records of ${partitionList(hidden)}.`;
          throw new Error(`${problem} Try again when it has ended.`);
        }
        await new Promise((resolve) => setTimeout(resolve, TRANSACTION_WAIT_MS));
      }
      if (event.reason === "unavailable") {
        const partitions = partitionList(event.unavailable_partitions);
        throw new Error(`The records of ${partitions} are missing, because no leader responds.`);
      }
    }
  }
}
