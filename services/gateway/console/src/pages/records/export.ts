// Exports the loaded records as JSON lines or CSV. The browser builds the file, without another
// request to the gateway.

import type { Payload, RecordView } from "../../api/generated";
import { isJson } from "../../api/records";
import { compactJson, jsonObject } from "../../lib/json";

const CSV_COLUMNS = [
  "partition",
  "offset",
  "timestamp_ms",
  "key",
  "value",
  "headers",
  "key_encoding",
  "value_encoding",
];
/** The browser needs the object URL until the download has started. */
const OBJECT_URL_LIFETIME_MS = 60_000;

function payloadJson(payload: Payload | null) {
  if (!payload) return "null";
  return isJson(payload) ? compactJson(payload.data) : JSON.stringify(payload.data);
}

function headersJson(record: RecordView) {
  const headers = record.headers.map(({ name, value }) => ({
    name,
    value: value?.data ?? null,
    encoding: value?.encoding,
  }));
  return JSON.stringify(headers);
}

export function toJsonLines(records: RecordView[]) {
  const line = (record: RecordView) =>
    jsonObject({
      partition: String(record.partition),
      offset: String(record.offset),
      timestamp_ms: String(record.timestamp_ms),
      key: payloadJson(record.key),
      value: payloadJson(record.value),
      headers: headersJson(record),
      key_encoding: JSON.stringify(record.key?.encoding ?? null),
      value_encoding: JSON.stringify(record.value?.encoding ?? null),
      ...(record.error ? { error: JSON.stringify(record.error) } : {}),
    });
  return records.map((record) => `${line(record)}\n`);
}

export function toCsv(records: RecordView[]) {
  const hasErrors = records.some((record) => record.error);
  const rows = records.map((record) => {
    const { partition, offset, timestamp_ms, key, value } = record;
    const texts = [key?.data, value?.data, headersJson(record), key?.encoding, value?.encoding];
    if (hasErrors) texts.push(record.error ?? undefined);
    return [partition, offset, timestamp_ms, ...texts.map(csvCell)];
  });
  const columns = hasErrors ? [...CSV_COLUMNS, "error"] : CSV_COLUMNS;
  return [columns, ...rows].map((row) => `${row.join(",")}\r\n`);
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
