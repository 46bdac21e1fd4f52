import { Pencil, Plus, Trash2 } from "lucide-react";
import type { Quotas } from "../../api/generated";
import { useApi } from "../../api/queries";
import { ChangeButton } from "../../components/ChangeButton";
import { FormDialog } from "../../components/FormDialog";
import { Card, Page } from "../../components/layout";
import { Empty, Loaded } from "../../components/states";
import { type Column, numberColumn, Table } from "../../components/Table";
import { UNKNOWN } from "../../lib/format";
import { QuotaDialog } from "./QuotaDialog";
import { describeEntity, LIMITS, saveQuota } from "./quotas";

const COLUMNS: Column<Quotas>[] = [
  { title: "Applies to", value: (quota) => describeEntity(quota.entity) },
  ...LIMITS.map(({ name, title, format }) =>
    numberColumn<Quotas>(
      title,
      (quota) => quota.values[name] ?? null,
      (value) => (value === null ? UNKNOWN : format(value)),
    ),
  ),
  { title: "Actions", kind: "controls", render: (quota) => <Controls quota={quota} /> },
];

export function QuotasPage() {
  const quotas = useApi<Quotas[]>("/api/quotas");
  const create = (
    <ChangeButton kind="primary" icon={Plus} label="Create quota">
      <QuotaDialog />
    </ChangeButton>
  );
  return (
    <Page
      title="Quotas"
      description="Each broker enforces these limits separately."
      actions={create}
    >
      <Card>
        <Loaded query={quotas}>
          {(data) => (
            <Table
              label="quotas"
              rows={data}
              columns={COLUMNS}
              rowKey={(quota) => JSON.stringify(quota.entity)}
              empty={<Empty title="No quotas">No client is throttled.</Empty>}
            />
          )}
        </Loaded>
      </Card>
    </Page>
  );
}

function Controls({ quota }: { quota: Quotas }) {
  async function remove() {
    await saveQuota(
      quota.entity,
      Object.keys(quota.values).map((name) => [name, null]),
    );
    return "Deleted the quota.";
  }
  return (
    <>
      <ChangeButton kind="icon" icon={Pencil} label="Edit quota">
        <QuotaDialog quota={quota} />
      </ChangeButton>
      <ChangeButton kind="icon" icon={Trash2} label="Delete quota">
        <FormDialog title="Delete quota" submitLabel="Delete" isDestructive submit={remove}>
          <p>
            This removes all limits of <strong>{describeEntity(quota.entity)}</strong>.
          </p>
        </FormDialog>
      </ChangeButton>
    </>
  );
}
