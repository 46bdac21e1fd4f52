// Helpers for the records that a search or a live tail returns.

import type { Payload, RecordView } from "./generated";

export function isJson(payload: Payload) {
  return payload.encoding !== "text" && payload.encoding !== "base64";
}

export function recordId(record: RecordView) {
  return `${record.partition}-${record.offset}`;
}
