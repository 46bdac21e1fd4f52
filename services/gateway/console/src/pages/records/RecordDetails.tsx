import { CopyPlus } from "lucide-react";
import { Fragment, useMemo } from "react";
import { Link } from "react-router";
import type { Payload, RecordView } from "../../api/generated";
import { path, query } from "../../api/http";
import { ENCODING_NAMES, isJson, recordId } from "../../api/records";
import { ChangeButton } from "../../components/ChangeButton";
import { Code } from "../../components/Code";
import { Badge } from "../../components/indicators";
import { SchemaLink } from "../../components/links";
import { Notice } from "../../components/states";
import { bytes } from "../../lib/format";
import { prettyJson } from "../../lib/json";
import { whyInexact } from "./produceBody";

export function EncodingBadge({ payload }: { payload: Payload }) {
  const tone = payload.error ? "warn" : payload.schema_id == null ? "neutral" : "info";
  return <Badge tone={tone}>{ENCODING_NAMES[payload.encoding]}</Badge>;
}

type Props = { topic: string; record: RecordView; onCopy: (record: RecordView) => void };

export function RecordDetails({ topic, record, onCopy }: Props) {
  const { partition, offset, headers } = record;
  const link =
    path`/topics/${topic}` + query({ partition, offset, limit: 1, open: recordId(record) });
  return (
    <div className="record-details">
      <PayloadView label="Value" payload={record.value} topic={topic} />
      <div className="stack">
        {record.error && <Notice tone="warn">{record.error}</Notice>}
        <PayloadView label="Key" payload={record.key} topic={topic} />
        <section>
          <h2>Headers</h2>
          {headers.length === 0 && !record.error && <em className="muted">none</em>}
          <dl>
            {headers.map(({ name, value }, index) => (
              <Fragment key={index}>
                <dt>{name}</dt>
                <dd>
                  {value?.data || <em className="muted">{value ? "empty" : "null"}</em>}{" "}
                  {value?.encoding === "base64" && <EncodingBadge payload={value} />}
                </dd>
              </Fragment>
            ))}
          </dl>
        </section>
        <div className="inline">
          <ChangeButton
            label="Produce a copy"
            icon={CopyPlus}
            disabledReason={whyInexact(record)}
            onClick={() => onCopy(record)}
          />
          <Link to={link}>Link to this record</Link>
        </div>
      </div>
    </div>
  );
}

type PayloadProps = { label: "Key" | "Value"; payload: Payload | null; topic: string };

function PayloadView({ label, payload, topic }: PayloadProps) {
  const text = useMemo(() => {
    if (!payload) return "";
    // JSON without a schema is stored with its spaces. In a key, they determine the partition.
    const isVerbatim = !isJson(payload) || (label === "Key" && payload.encoding === "json");
    return isVerbatim ? payload.data : prettyJson(payload.data);
  }, [payload, label]);
  return (
    <section>
      <div className="inline">
        <h2>{label}</h2>
        {payload && <EncodingBadge payload={payload} />}
        {payload && <span className="muted">{bytes(payload.size_bytes)}</span>}
        {payload?.message_type && <code>{payload.message_type}</code>}
        {payload?.schema_id != null && (
          <SchemaLink id={payload.schema_id} subject={`${topic}-${label.toLowerCase()}`} />
        )}
      </div>
      {payload?.error && <Notice tone="warn">Could not decode: {payload.error}</Notice>}
      {payload ? (
        <Code label={label} text={text} language={isJson(payload) ? "json" : undefined} />
      ) : (
        <em className="muted">null</em>
      )}
    </section>
  );
}
