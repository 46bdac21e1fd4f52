import type { SubjectVersion } from "../../api/generated";
import { path } from "../../api/http";
import { useApi } from "../../api/queries";
import { subjectUrl, typeName } from "../../api/registry";
import { Select } from "../../components/fields";
import { Tile, Tiles } from "../../components/indicators";
import { Page, Tabs } from "../../components/layout";
import { Loaded } from "../../components/states";
import { useParameter, useSegment } from "../../lib/url";
import { References } from "./References";
import { SchemaDiff } from "./SchemaDiff";
import { SchemaText } from "./SchemaText";
import { SubjectActions } from "./SubjectActions";

export function SubjectPage() {
  const subject = useSegment(1);
  const [version, setVersion] = useParameter("version", "latest");
  const versions = useApi<number[]>(`${subjectUrl(subject)}/versions`).data ?? [];
  const schema = useApi<SubjectVersion>(subjectUrl(subject) + path`/versions/${version}`);
  const actions = (
    <>
      {versions.length > 0 && (
        <Select
          label="Version"
          options={[["latest", "Latest"], ...versions.map(String).reverse()]}
          value={version}
          onChange={(event) => setVersion(event.target.value)}
        />
      )}
      {schema.data && <SubjectActions schema={schema.data} versions={versions} />}
    </>
  );
  return (
    <Page title={subject} parent={{ to: "/schemas", label: "Schemas" }} actions={actions}>
      <Loaded query={schema}>
        {(data) => (
          <>
            <Tiles>
              <Tile label="Format" value={typeName(data)} />
              <Tile label="Shown version" value={data.version} />
              <Tile label="Schema id" value={data.id} />
              <Tile label="Number of versions" value={versions.length} />
            </Tiles>
            <Tabs
              keep={{ version }}
              tabs={{
                Schema: <SchemaText schema={data} />,
                Changes: <SchemaDiff schema={data} versions={versions} />,
                References: <References schema={data} />,
              }}
            />
          </>
        )}
      </Loaded>
    </Page>
  );
}
