import { Plus } from "lucide-react";
import type { SubjectVersion } from "../../api/generated";
import { useApi } from "../../api/queries";
import { REGISTRY, typeName } from "../../api/registry";
import { ChangeButton } from "../../components/ChangeButton";
import { Badge } from "../../components/indicators";
import { Card, Page } from "../../components/layout";
import { SubjectLink } from "../../components/links";
import { Empty, Loaded } from "../../components/states";
import { type Column, numberColumn, Table } from "../../components/Table";
import { CompatibilityButton } from "./CompatibilityButton";
import { RegisterDialog } from "./RegisterDialog";

const COLUMNS: Column<SubjectVersion>[] = [
  {
    title: "Subject",
    value: (schema) => schema.subject,
    render: (schema) => <SubjectLink subject={schema.subject} />,
  },
  {
    title: "Format",
    value: typeName,
    render: (schema) => <Badge tone="info">{typeName(schema)}</Badge>,
  },
  numberColumn("Latest version", (schema) => schema.version),
  numberColumn("Schema id", (schema) => schema.id, String),
];

export function SubjectsPage() {
  const subjects = useApi<SubjectVersion[]>(`${REGISTRY}/schemas?latestOnly=true`);
  const actions = (
    <>
      <CompatibilityButton />
      <ChangeButton kind="primary" icon={Plus} label="Register schema">
        <RegisterDialog />
      </ChangeButton>
    </>
  );
  return (
    <Page title="Schemas" actions={actions}>
      <Card>
        <Loaded query={subjects}>
          {(data) => (
            <Table
              label="subjects"
              rows={data}
              columns={COLUMNS}
              rowKey={(schema) => schema.subject}
              empty={
                <Empty title="No schemas">
                  Serializers register their schemas when they first produce.
                </Empty>
              }
            />
          )}
        </Loaded>
      </Card>
    </Page>
  );
}
