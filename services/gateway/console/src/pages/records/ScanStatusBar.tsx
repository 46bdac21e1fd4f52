import type { ReactNode } from "react";
import { Badge, ProgressBar } from "../../components/indicators";
import { bytes, count, plural } from "../../lib/format";
import { canContinue, type Scan, type ScanRequest, type ScanStatus } from "./useScan";

const NOTES: Partial<Record<ScanStatus, string>> = {
  stopped: "Stopped.",
  limit: "There may be more.",
  bytes: "The search reached a size limit.",
  time: "The search reached the gateway's time limit.",
};

type Props = { scan: Scan; request: ScanRequest; children: ReactNode };

export function ScanStatusBar({ scan, request, children }: Props) {
  const { status, progress, records, dropped } = scan;
  const { isTail } = request;
  const isRunning = status === "running";
  const isCutShort = status === "bytes" || status === "time";
  const hasNextPage = (isCutShort || status === "limit") && Boolean(progress?.page_end);
  const labels = isTail
    ? { stop: "Pause", resume: scan.mustRestart ? "Start again" : "Resume" }
    : { stop: "Cancel", resume: canContinue(request) ? "Continue" : "Start again" };
  const summary = [
    `${plural(records.length, "record")}.`,
    progress && `Scanned ${count(progress.scanned_records)} (${bytes(progress.scanned_bytes)}).`,
    dropped > 0 && `Dropped ${count(dropped)} earlier ones to limit memory.`,
    NOTES[status],
    isCutShort && !hasNextPage && "Some of the newest records may be missing.",
  ];
  return (
    <div className="scan-status">
      {isRunning && isTail && <Badge tone="good">Live</Badge>}
      {isRunning && !isTail && (
        <ProgressBar
          label="Search progress"
          value={progress?.scanned_records ?? 0}
          max={progress?.total_records ?? 1}
        />
      )}
      <p>{summary.filter(Boolean).join(" ")}</p>
      {status !== "end" && !hasNextPage && (
        <button className="button" onClick={isRunning ? scan.stop : scan.resume}>
          {isRunning ? labels.stop : labels.resume}
        </button>
      )}
      {children}
    </div>
  );
}
