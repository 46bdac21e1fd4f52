import { useState } from "react";
import type { Topic } from "../../api/cluster";
import { ApiError, path, request } from "../../api/http";
import { useApi } from "../../api/queries";
import { subjectUrl, type SubjectVersion, typeName } from "../../api/registry";
import { useClusterUrl, useSession } from "../../api/session";
import { type FormValues, parsePairs, Select, TextArea } from "../../components/fields";
import { FormDialog } from "../../components/FormDialog";
import { jsonError, jsonObject } from "../../lib/json";

const FORMATS = [
  ["text", "Text"],
  ["json", "JSON"],
  ["base64", "Base64"],
  ["null", "Null"],
] as const;

type Result = { error_code: number; message: string; partition_id: number; offset: number };

export function ProduceDialog({ topic, onSuccess }: { topic: Topic; onSuccess: () => void }) {
  const url = useClusterUrl() + path`/topics/${topic.name}/records`;
  const keySchema = useLatestSchema(`${topic.name}-key`);
  const valueSchema = useLatestSchema(`${topic.name}-value`);

  async function produce(form: FormValues) {
    const headers = parsePairs("Headers", form.headers).map(({ name, value }) => ({
      name,
      value: toBase64(value),
    }));
    const body = jsonObject({
      partition_id: form.partition || undefined,
      headers: JSON.stringify(headers),
      // An empty key would send all such records to one partition.
      key: form.Key ? encode("Key", form, keySchema.data) : undefined,
      value: encode("Value", form, valueSchema.data),
    });
    const result = await request<Result>("POST", url, body);
    // The API is a stream, so a rejected record still has the HTTP status 200.
    if (result.error_code !== 200) throw ApiError.fromBody(result);
    return `Produced offset ${result.offset} in partition ${result.partition_id}.`;
  }

  return (
    <FormDialog
      title={`Produce to ${topic.name}`}
      submitLabel="Produce"
      isWide
      submit={produce}
      onSuccess={onSuccess}
      canSubmit={!keySchema.isLoading && !valueSchema.isLoading}
    >
      <PayloadFields label="Key" rows={1} schema={keySchema.data} hint="An empty key is null." />
      <PayloadFields label="Value" rows={8} schema={valueSchema.data} />
      <div className="payload-fields">
        <TextArea label="Headers" name="headers" rows={2} hint="One name=value on each line." />
        <Select
          label="Partition"
          name="partition"
          options={[["", "Automatic"], ...topic.partitions.map((it) => String(it.id))]}
        />
      </div>
    </FormDialog>
  );
}

function useLatestSchema(subject: string) {
  const hasRegistry = useSession().schema_registry;
  return useApi<SubjectVersion>(hasRegistry ? `${subjectUrl(subject)}/versions/latest` : null);
}

type FieldProps = { label: string; rows: number; schema?: SubjectVersion; hint?: string };

function PayloadFields({ label, rows, schema, hint }: FieldProps) {
  const [chosen, choose] = useState<string>();
  const format = chosen ?? (schema ? "schema" : "text");
  const options = schema
    ? [["schema", `${typeName(schema)}, version ${schema.version}`] as const, ...FORMATS]
    : FORMATS;
  return (
    <div className="payload-fields">
      <TextArea
        label={label}
        name={label}
        rows={rows}
        disabled={format === "null"}
        hint={format === "schema" ? `JSON, which is encoded with ${schema?.subject}.` : hint}
      />
      <Select
        label={`${label} format`}
        name={`${label} format`}
        options={options}
        value={format}
        onChange={(event) => choose(event.target.value)}
      />
    </div>
  );
}

/** Returns JSON text. The input is never parsed and written again, so numbers keep their digits. */
function encode(label: string, form: FormValues, schema?: SubjectVersion) {
  const [data = "", format] = [form[label], form[`${label} format`]];
  if (format === "null") return undefined;
  const error = (format === "json" || format === "schema") && jsonError(data);
  if (error) throw new Error(`${label} is not valid JSON: ${error}`);
  if (format === "schema") return jsonObject({ schema_id: String(schema!.id), data });
  return JSON.stringify(
    format === "base64" ? { type: "BINARY", data: data.trim() } : { type: "STRING", data },
  );
}

function toBase64(text: string) {
  return btoa(Array.from(new TextEncoder().encode(text), (it) => String.fromCharCode(it)).join(""));
}
