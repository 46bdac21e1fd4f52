import { useState } from "react";
import type { RecordResult, SubjectVersion, TopicDetails } from "../../api/generated";
import { ApiError, path, request } from "../../api/http";
import { useApi } from "../../api/queries";
import { subjectUrl, typeName } from "../../api/registry";
import { useClusterUrl, useSession } from "../../api/session";
import { type FormValues, Select, TextArea } from "../../components/fields";
import { FormDialog } from "../../components/FormDialog";
import { produceBody } from "./produceBody";

const FORMATS = [
  ["text", "Text"],
  ["json", "JSON"],
  ["base64", "Base64"],
  ["null", "Null"],
] as const;

export function ProduceDialog({
  topic,
  onSuccess,
}: {
  topic: TopicDetails;
  onSuccess: () => void;
}) {
  const url = useClusterUrl() + path`/topics/${topic.name}/records`;
  const keySchema = useLatestSchema(`${topic.name}-key`);
  const valueSchema = useLatestSchema(`${topic.name}-value`);

  async function produce(form: FormValues) {
    const body = produceBody(form, keySchema.data?.id, valueSchema.data?.id);
    const result = await request<RecordResult>("POST", url, body);
    // The API is a stream, so a rejected record still has the HTTP status 200.
    if (result.error_code !== 200) throw ApiError.fromCode(result.error_code, result.message ?? "");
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
          options={[
            ["", "Automatic"],
            ...topic.partitions.map((partition) => String(partition.id)),
          ]}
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
