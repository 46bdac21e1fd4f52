import { useMutation } from "@tanstack/react-query";
import { type MouseEvent, useState } from "react";
import { useNavigate } from "react-router";
import type {
  Reference,
  SchemaId,
  SchemaRequest,
  SubjectVersion,
  Verdict,
} from "../../api/generated";
import { path, request } from "../../api/http";
import { REGISTRY, SCHEMA_TYPES, subjectUrl } from "../../api/registry";
import { type FormValues, formValues, Input, Select, TextArea } from "../../components/fields";
import { FormDialog } from "../../components/FormDialog";
import { Notice } from "../../components/states";
import { ReferenceFields } from "./ReferenceFields";
import { schemaText } from "./SchemaText";

/** Registers a new version that starts as a copy of `base`, or else a new subject. */
export function RegisterDialog({ base }: { base?: SubjectVersion }) {
  const navigate = useNavigate();
  const [references, setReferences] = useState<Reference[]>(base?.references ?? []);
  const body = ({ schema, schemaType }: FormValues): SchemaRequest => ({
    schema: schema!,
    schemaType: schemaType as SchemaRequest["schemaType"],
    references,
  });

  const check = useMutation({
    mutationFn: (form: FormValues) => {
      const url = REGISTRY + path`/compatibility/subjects/${form.subject!}/versions?verbose=true`;
      return request<Verdict>("POST", url, body(form));
    },
  });

  function startCheck({ currentTarget: { form } }: MouseEvent<HTMLButtonElement>) {
    if (form!.reportValidity()) check.mutate(formValues(form!));
  }

  async function register(form: FormValues) {
    check.reset();
    const url = `${subjectUrl(form.subject!)}/versions`;
    const { id } = await request<SchemaId>("POST", url, body(form));
    void navigate(path`/schemas/${form.subject!}`);
    return `Registered schema ${id}.`;
  }

  return (
    <FormDialog
      title={base ? "New version" : "Register schema"}
      submitLabel="Register"
      isWide
      submit={register}
      extraButton={
        base && (
          <button type="button" className="button" onClick={startCheck}>
            Check compatibility
          </button>
        )
      }
    >
      <div className="stack" onChange={() => check.reset()}>
        <div className="field-row">
          <Input
            label="Subject"
            name="subject"
            required
            readOnly={Boolean(base)}
            defaultValue={base?.subject}
            placeholder="TOPIC-value or TOPIC-key"
          />
          <Select
            label="Format"
            name="schemaType"
            options={Object.entries(SCHEMA_TYPES)}
            defaultValue={base?.schemaType}
          />
        </div>
        <TextArea
          label="Schema"
          name="schema"
          rows={14}
          required
          defaultValue={base && schemaText(base)}
        />
        <ReferenceFields references={references} onChange={setReferences} />
      </div>
      {check.error && <Notice tone="bad">{check.error.message}</Notice>}
      {check.data && <VerdictNotice verdict={check.data} />}
    </FormDialog>
  );
}

function VerdictNotice({ verdict }: { verdict: Verdict }) {
  if (verdict.is_compatible) return <Notice tone="good">The schema is compatible.</Notice>;
  return (
    <Notice tone="bad">
      The schema is not compatible:
      <ul>
        {verdict.messages.map((message, index) => (
          <li key={index}>{message}</li>
        ))}
      </ul>
    </Notice>
  );
}
