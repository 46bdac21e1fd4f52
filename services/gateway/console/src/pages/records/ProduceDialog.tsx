import { useState } from "react";
import type {
  Payload,
  RecordPosition,
  RecordView,
  SubjectVersion,
  TopicDetails,
} from "../../api/generated";
import { hasStatus, path, request } from "../../api/http";
import { useApi } from "../../api/queries";
import { ENCODING_NAMES } from "../../api/records";
import { subjectUrl, typeName } from "../../api/registry";
import { useSession } from "../../api/session";
import { Select } from "../../components/fields";
import { FormDialog } from "../../components/FormDialog";
import { Notice } from "../../components/states";
import { ExampleButton } from "./ExampleButton";
import { HeaderFields, PayloadFields, type SchemaOption } from "./PayloadFields";
import { type Draft, hasSchema, produceBody, toDraft } from "./produceBody";

const SCHEMA_ENCODINGS = { AVRO: "avro", PROTOBUF: "protobuf", JSON: "jsonschema" } as const;

/** With an `original`, the dialog starts as a copy of that record, and uses its schemas. */
type Props = { topic: TopicDetails; original?: RecordView; onSuccess: () => void };

export function ProduceDialog({ topic, original, onSuccess }: Props) {
  const keys = useSchema(`${topic.name}-key`, original?.key);
  const values = useSchema(`${topic.name}-value`, original?.value);
  // The drafts are state and not form values, because a form would change their line endings.
  const copy = original && toDraft(original);
  const [key, setKey] = useState<Partial<Draft>>(copy?.key ?? {});
  const [value, setValue] = useState<Partial<Draft>>(copy?.value ?? {});
  const [headers, setHeaders] = useState(copy?.headers ?? []);
  const [partition, setPartition] = useState(copy?.partition ?? "");
  const draft = {
    partition,
    key: withDefaults(key, keys),
    value: withDefaults(value, values),
    headers,
  };

  async function produce() {
    const url = path`/api/topics/${topic.name}/records`;
    const written = await request<RecordPosition>("POST", url, produceBody(draft));
    return `Produced offset ${written.offset} in partition ${written.partition}.`;
  }

  return (
    <FormDialog
      title={`Produce to ${topic.name}`}
      submitLabel="Produce"
      isWide
      submit={produce}
      onSuccess={onSuccess}
      canSubmit={!keys.isLoading && !values.isLoading}
    >
      {keys.problem && <Notice tone="warn">{keys.problem}</Notice>}
      <PayloadFields
        label="Key"
        rows={1}
        schema={keys.schema}
        hint="A blank key is null, unless its format is Empty."
        draft={draft.key}
        onChange={(change) => setKey({ ...key, ...change })}
      />
      {keys.isLatest && hasSchema(draft.key.format) && (
        <ExampleButton
          topic={topic.name}
          part="key"
          messageType={draft.key.messageType}
          onExample={(data) => setKey((edits) => ({ ...edits, data }))}
        />
      )}
      {values.problem && <Notice tone="warn">{values.problem}</Notice>}
      <PayloadFields
        label="Value"
        rows={8}
        schema={values.schema}
        draft={draft.value}
        onChange={(change) => setValue({ ...value, ...change })}
      />
      {values.isLatest && hasSchema(draft.value.format) && (
        <ExampleButton
          topic={topic.name}
          part="value"
          messageType={draft.value.messageType}
          onExample={(data) => setValue((edits) => ({ ...edits, data }))}
        />
      )}
      <HeaderFields headers={headers} onChange={setHeaders} />
      <Select
        label="Partition"
        options={[["", "Automatic"], ...topic.partitions.map((partition) => String(partition.id))]}
        value={partition}
        onChange={({ target }) => setPartition(target.value)}
      />
    </FormDialog>
  );
}

/**
 * Until the user chooses a format, it is that of the schema, which may still be loading. If the
 * lookup has failed, there is no default, because text could break the topic's consumers.
 */
function withDefaults(edits: Partial<Draft>, lookup: ReturnType<typeof useSchema>): Draft {
  const { schema, problem } = lookup;
  return {
    format: schema?.encoding ?? (problem ? "" : "text"),
    data: "",
    schemaId: schema?.id,
    ...edits,
  };
}

/** Returns the schema of the original key or value, or else the subject's latest version. */
function useSchema(subject: string, original?: Payload | null) {
  const own = original && hasSchema(original.encoding) ? original : undefined;
  const needsLatest = useSession().schema_registry && !own;
  const latest = useApi<SubjectVersion>(
    needsLatest ? `${subjectUrl(subject)}/versions/latest` : null,
  );
  const schema: SchemaOption | undefined = own
    ? {
        id: own.schema_id!,
        encoding: own.encoding,
        label: `${ENCODING_NAMES[own.encoding]}, schema ${own.schema_id}`,
        hint: "JSON, which is encoded with the schema of the original record.",
      }
    : latest.data && {
        id: latest.data.id,
        encoding: SCHEMA_ENCODINGS[latest.data.schemaType],
        label: `${typeName(latest.data)}, version ${latest.data.version}`,
        hint: `JSON as the console shows it, which is encoded with ${subject}.`,
      };
  const error = schema || hasStatus(latest.error, 404) ? null : latest.error;
  const problem = error && `It is unknown whether ${subject} has a schema: ${error.message}`;
  return { schema, problem, isLatest: !own, isLoading: latest.isLoading };
}
