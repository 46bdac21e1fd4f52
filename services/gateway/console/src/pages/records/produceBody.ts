// Converts the produce dialog's form to a record for the REST API v3.

import type { RecordData, RecordHeader } from "../../api/generated";
import { type FormValues, parsePairs } from "../../components/fields";
import { jsonError, jsonObject } from "../../lib/json";

export function produceBody(form: FormValues, keySchemaId?: number, valueSchemaId?: number) {
  const headers = parsePairs("Headers", form.headers).map(({ name, value }): RecordHeader => ({
    name,
    value: toBase64(value),
  }));
  return jsonObject({
    partition_id: form.partition || undefined,
    headers: JSON.stringify(headers),
    // An empty key would send all such records to one partition.
    key: form.Key ? encode("Key", form, keySchemaId) : undefined,
    value: encode("Value", form, valueSchemaId),
  });
}

/** Returns JSON text. The input is never parsed and written again, so numbers keep their digits. */
function encode(label: string, form: FormValues, schemaId?: number) {
  const [data = "", format] = [form[label], form[`${label} format`]];
  if (format === "null") return undefined;
  const error = (format === "json" || format === "schema") && jsonError(data);
  if (error) throw new Error(`${label} is not valid JSON: ${error}`);
  if (format === "schema") return jsonObject({ schema_id: String(schemaId), data });
  const payload: RecordData =
    format === "base64" ? { type: "BINARY", data: data.trim() } : { type: "STRING", data };
  return JSON.stringify(payload);
}

function toBase64(text: string) {
  return btoa(
    Array.from(new TextEncoder().encode(text), (byte) => String.fromCharCode(byte)).join(""),
  );
}
