import { Download } from "lucide-react";
import { useEffect, useRef, useState } from "react";
import type { RecordView } from "../../api/generated";
import { Notice } from "../../components/states";
import { bytes, plural } from "../../lib/format";
import { CSV_HEADING, csvLine, download, jsonLine } from "./export";
import type { ScanRequest } from "./useScan";
import { wholeSearch } from "./wholeSearch";

/** The browser holds the whole file in memory. */
const MAX_FILE_CHARACTERS = 256 * 1024 * 1024;
const FORMATS = [
  { label: "JSON lines", extension: "jsonl", heading: "", line: jsonLine },
  { label: "CSV", extension: "csv", heading: CSV_HEADING, line: csvLine },
];

/** Exports all pages of a search, or the `records` that a tail holds. */
export function ExportButtons({
  request,
  records,
}: {
  request: ScanRequest;
  records: RecordView[];
}) {
  const abort = useRef<AbortController>(null);
  // The number of records so far, while an export runs.
  const [exported, setExported] = useState<number>();
  const [problem, setProblem] = useState("");
  useEffect(() => () => abort.current?.abort(), []);

  async function run(format: (typeof FORMATS)[number]) {
    const controller = (abort.current = new AbortController());
    const lines: string[] = [];
    const report = () => setExported(lines.length);
    const save = (name: string) =>
      download(`${name}.${format.extension}`, [format.heading, ...lines]);
    setProblem("");
    report();

    try {
      let size = 0;
      let unreadable = 0;
      const source = request.isTail ? records : wholeSearch(request, controller.signal, report);
      for await (const record of source) {
        const line = format.line(record);
        size += line.length;
        if (size > MAX_FILE_CHARACTERS) {
          const limit = bytes(MAX_FILE_CHARACTERS);
          throw new Error(`The limit is ${limit}. Narrow the search, or use millracectl consume.`);
        }
        lines.push(line);
        if (record.error) unreadable += 1;
      }

      save(request.topic);
      if (unreadable) {
        const count = plural(unreadable, "unreadable record");
        setProblem(`The export includes ${count}, which may not match the search.`);
      }
    } catch (error) {
      if (controller.signal.aborted) return;
      if (lines.length) save(`${request.topic}-incomplete`);
      const count = plural(lines.length, "record");
      setProblem(`The export is incomplete, with ${count}. ${(error as Error).message}`);
    } finally {
      controller.abort();
      setExported(undefined);
    }
  }

  if (exported !== undefined)
    return (
      <>
        <span role="status">Exporting: {plural(exported, "record")}</span>
        <button className="button" onClick={() => abort.current?.abort()}>
          Cancel export
        </button>
      </>
    );
  return (
    <>
      {FORMATS.map((format) => (
        <button
          key={format.label}
          className="button"
          aria-label={`Export as ${format.label}`}
          title={request.isTail ? "Export the records below" : "Export all pages of this search"}
          onClick={() => void run(format)}
        >
          <Download /> {format.label}
        </button>
      ))}
      {problem && <Notice tone="bad">{problem}</Notice>}
    </>
  );
}
