import { Plus, Trash2 } from "lucide-react";
import { useNavigate } from "react-router";
import type { SubjectVersion } from "../../api/generated";
import { request } from "../../api/http";
import { subjectUrl } from "../../api/registry";
import { ChangeButton } from "../../components/ChangeButton";
import { Checkbox, type FormValues, Select } from "../../components/fields";
import { FormDialog } from "../../components/FormDialog";
import { CompatibilityButton } from "./CompatibilityButton";
import { RegisterDialog } from "./RegisterDialog";

type Props = { schema: SubjectVersion; versions: number[] };

export function SubjectActions({ schema, versions }: Props) {
  return (
    <>
      <CompatibilityButton subject={schema.subject} />
      <ChangeButton kind="danger" icon={Trash2} label="Delete">
        <DeleteDialog schema={schema} versions={versions} />
      </ChangeButton>
      <ChangeButton kind="primary" icon={Plus} label="New version">
        <RegisterDialog base={schema} />
      </ChangeButton>
    </>
  );
}

function DeleteDialog({ schema: { subject, version }, versions }: Props) {
  const navigate = useNavigate();
  async function remove({ scope, permanent }: FormValues) {
    const isAll = scope === "all";
    const url = subjectUrl(subject) + (isAll ? "" : `/versions/${version}`);
    // A hard deletion must follow a soft one.
    await request("DELETE", url);
    if (permanent) await request("DELETE", `${url}?permanent=true`);
    void navigate(isAll || versions.length === 1 ? "/schemas" : { search: "" });
    return isAll ? `Deleted subject ${subject}.` : `Deleted version ${version}.`;
  }
  return (
    <FormDialog title={`Delete from ${subject}`} submitLabel="Delete" isDestructive submit={remove}>
      <Select
        label="Versions"
        name="scope"
        options={[
          ["one", `Version ${version}`],
          ["all", "All versions"],
        ]}
      />
      <Checkbox label="Delete permanently" name="permanent" />
      <p className="muted">
        Records that use a deleted schema can still be decoded, unless you delete it permanently.
      </p>
    </FormDialog>
  );
}
