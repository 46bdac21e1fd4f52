// A page is a range of offsets in each partition, between the cursors `page_start` and `page_end`.
// Its neighbours begin at those cursors, so paging skips no record. The two directions interleave
// partitions differently, so a reader who turns around gets the remembered pages instead.

import type { Scan } from "./useScan";

export type Direction = "Older" | "Newer";

export type Page = {
  /** The parameters that replace those of the search. The first page has none. */
  position: Record<string, string>;
  /** The page from which the reader came, and the direction that leads back to it. */
  back?: { direction: Direction; page: Page };
  /** Whether the page was the last one when the reader left it. */
  isLast?: boolean;
};

const NO_START = { from: "", offset: "", timestamp: "" };

/** Returns the page beside `page`, which `scan` has read with `parameters`, if there is one. */
export function adjacentPage(
  page: Page,
  parameters: Record<string, string>,
  { status, progress, records }: Scan,
  direction: Direction,
): Page | undefined {
  if (page.back?.direction === direction) return page.back.page;
  if (!progress?.page_end || ["running", "stopped", "failed"].includes(status)) return undefined;

  const isLast = parameters.before ? page.isLast : parameters.from === "newest" || status === "end";
  const current = { ...page, isLast, position: { ...page.position, before: progress.page_end } };
  // A page that was continued holds more records than one request would return.
  const canRepeat = records.length <= Number(parameters.limit);
  const back = (direction: Direction) => (canRepeat ? { direction, page: current } : undefined);

  if (direction === "Newer") {
    const position = { ...NO_START, cursor: progress.page_end };
    return isLast ? undefined : { position, back: back("Older") };
  }
  if (!progress.page_start) return undefined;
  const position = { ...NO_START, from: "newest", before: progress.page_start };
  return { position, back: back("Newer") };
}
