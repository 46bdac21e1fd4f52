import { ChevronDown, ChevronRight } from "lucide-react";
import type { ReactNode } from "react";
import { isJson, type KafkaRecord, type Payload, recordId } from "../../api/records";
import { highlight } from "../../components/Code";
import { numberColumn, Table } from "../../components/Table";
import { timestamp } from "../../lib/format";
import { useParameter } from "../../lib/url";
import { EncodingBadge, RecordDetails } from "./RecordDetails";

const PREVIEW_LENGTH = 240;

type Props = { topic: string; records: KafkaRecord[]; isNewestFirst: boolean; empty: ReactNode };

export function RecordTable({ topic, records, isNewestFirst, empty }: Props) {
  const [open, setOpen] = useParameter("open");
  const toggle = (record: KafkaRecord) => {
    const isOpen = open === recordId(record);
    return (
      <button
        className="icon-button"
        aria-label={`Details of offset ${record.offset} in partition ${record.partition}`}
        aria-expanded={isOpen}
        onClick={() => setOpen(isOpen ? "" : recordId(record))}
      >
        {isOpen ? <ChevronDown /> : <ChevronRight />}
      </button>
    );
  };
  return (
    <Table<KafkaRecord>
      label="records"
      hasFilter={false}
      rows={records.toSorted((a, b) => a.offset - b.offset)}
      rowKey={recordId}
      defaultSort={isNewestFirst ? "-time" : "time"}
      empty={empty}
      details={(record) =>
        open === recordId(record) && <RecordDetails topic={topic} record={record} />
      }
      columns={[
        { title: "Details", kind: "controls", render: toggle },
        {
          title: "Time",
          kind: "nowrap",
          value: (it) => it.timestamp_ms,
          render: (it) => timestamp(it.timestamp_ms),
        },
        numberColumn("Partition", (it) => it.partition, String),
        numberColumn("Offset", (it) => it.offset, String),
        { title: "Key", kind: "preview", render: (it) => <Preview payload={it.key} /> },
        { title: "Value", kind: "preview", render: (it) => <Preview payload={it.value} /> },
        {
          title: "Format",
          kind: "nowrap",
          render: (it) => it.value && <EncodingBadge payload={it.value} />,
        },
      ]}
    />
  );
}

function Preview({ payload }: { payload: Payload | null }) {
  if (!payload?.data) return <em className="muted">{payload ? "empty" : "null"}</em>;
  return highlight(payload.data.slice(0, PREVIEW_LENGTH), isJson(payload) ? "json" : undefined);
}
