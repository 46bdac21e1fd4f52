import { Plus } from "lucide-react";
import { useApi } from "../../api/queries";
import { REGISTRY, type SubjectVersion, typeName } from "../../api/registry";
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
    value: (it) => it.subject,
    render: (it) => <SubjectLink subject={it.subject} />,
  },
  { title: "Format", value: typeName, render: (it) => <Badge tone="info">{typeName(it)}</Badge> },
  numberColumn("Latest version", (it) => it.version),
  numberColumn("Schema id", (it) => it.id, String),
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
              rowKey={(it) => it.subject}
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
