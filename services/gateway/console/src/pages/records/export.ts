// Formats records as CSV, or as the JSON lines that `millracectl produce` reads.

import type { Payload, RecordView } from "../../api/generated";
import { isJson } from "../../api/records";
import { compactJson, jsonObject } from "../../lib/json";

export const CSV_HEADING =
  "partition,offset,timestamp_ms,key,value,headers,key_encoding,value_encoding,error\r\n";
/** The browser needs the object URL until the download has started. */
const OBJECT_URL_LIFETIME_MS = 60_000;

function payloadFields(part: "key" | "value", payload: Payload | null) {
  const isEmbedded = payload && isJson(payload);
  return {
    [part]: isEmbedded ? compactJson(payload.data) : JSON.stringify(payload?.data ?? null),
    [`${part}_encoding`]: JSON.stringify(payload?.encoding ?? null),
    [`${part}_schema_id`]: isEmbedded ? JSON.stringify(payload.schema_id) : undefined,
    [`${part}_message_type`]: JSON.stringify(payload?.message_type),
  };
}

/** Treats JSON without a schema as text. The spaces in a key determine its partition. */
function verbatim(payload: Payload | null): Payload | null {
  return payload?.encoding === "json" ? { ...payload, encoding: "text" } : payload;
}

function headersJson(record: RecordView) {
  const headers = record.headers.map(({ name, value }) => ({
    name,
    value: value?.data ?? null,
    encoding: verbatim(value)?.encoding,
  }));
  return JSON.stringify(headers);
}

export function jsonLine(record: RecordView) {
  const line = jsonObject({
    partition: String(record.partition),
    offset: String(record.offset),
    timestamp_ms: String(record.timestamp_ms),
    ...payloadFields("key", verbatim(record.key)),
    ...payloadFields("value", record.value),
    headers: headersJson(record),
    error: JSON.stringify(record.error),
  });
  return `${line}\n`;
}

export function csvLine(record: RecordView) {
  const { partition, offset, timestamp_ms, key, value, error } = record;
  const texts = [key?.data, value?.data, headersJson(record), key?.encoding, value?.encoding];
  const cells = [...texts, error ?? undefined].map(csvCell);
  return `${[partition, offset, timestamp_ms, ...cells].join(",")}\r\n`;
}

/** A spreadsheet runs a cell that starts like a formula. A leading apostrophe makes it text. */
function csvCell(text: string | undefined) {
  if (text === undefined) return "";
  const inert = /^(\s*[=+\-@＝＋－＠]|[\t\r\n])/.test(text) ? `'${text}` : text;
  return `"${inert.replaceAll('"', '""')}"`;
}

export function download(fileName: string, lines: string[]) {
  const link = document.createElement("a");
  link.href = URL.createObjectURL(new Blob(lines, { type: "application/octet-stream" }));
  link.download = fileName;
  link.click();
  setTimeout(() => URL.revokeObjectURL(link.href), OBJECT_URL_LIFETIME_MS);
}
