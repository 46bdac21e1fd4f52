// Reads all matches of a search, with as many requests as the gateway's limits make necessary.

import type { RecordView } from "../../api/generated";
import { partitionList } from "./MissingRecords";
import { type Progress, readScan, type ScanRequest, scanUrl } from "./useScan";

const RECORDS_PER_REQUEST = "10000";

/**
 * Yields the matches from the search's start, which for "newest" is the oldest record. Throws after
 * the last one if a partition was unavailable.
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
  for await (const event of search({ ...parameters, from: "latest", offset: "", timestamp: "" })) {
    if (typeof event !== "string") before = event.cursor;
  }

  const all = { ...parameters, from: "", before, limit: RECORDS_PER_REQUEST };
  let cursor = "";
  while (true) {
    for await (const event of search(all, cursor)) {
      if (typeof event === "string") {
        yield JSON.parse(event) as RecordView;
        continue;
      }
      cursor = event.cursor;
      onProgress?.(event);
      if (event.reason === "end") return;
      if (event.reason === "unavailable") {
        const partitions = partitionList(event.unavailable_partitions);
        throw new Error(`The records of ${partitions} are missing, because no leader responds.`);
      }
    }
  }
}
