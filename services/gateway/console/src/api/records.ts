export type Payload = {
  encoding: "text" | "json" | "base64" | "avro" | "protobuf" | "jsonschema";
  /** Structured data stays JSON text, because a JavaScript number cannot hold 64 bits. */
  data: string;
  size_bytes: number;
  schema_id?: number | null;
  error?: string | null;
};

export type KafkaRecord = {
  partition: number;
  offset: number;
  timestamp_ms: number;
  key: Payload | null;
  value: Payload | null;
  headers: { name: string; value: Payload | null }[];
};

export type ScanProgress = {
  scanned_records: number;
  scanned_bytes: number;
  matched_records: number;
  total_records: number;
  cursor: string;
};

export function isJson(payload: Payload) {
  return payload.encoding !== "text" && payload.encoding !== "base64";
}

export function recordId(record: KafkaRecord) {
  return `${record.partition}-${record.offset}`;
}
