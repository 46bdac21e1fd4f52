// Compares two versions of a subject line by line, after formatting both in the same way.

import { diffArrays } from "diff";
import { useMemo } from "react";
import type { SubjectVersion } from "../../api/generated";
import { path } from "../../api/http";
import { useApi } from "../../api/queries";
import { subjectUrl } from "../../api/registry";
import { highlight } from "../../components/Code";
import { Select } from "../../components/fields";
import { Card } from "../../components/layout";
import { Empty, Loaded } from "../../components/states";
import { useParameter } from "../../lib/url";
import { schemaLanguage, schemaText } from "./SchemaText";

/** The cost of a diff is quadratic in the number of changed lines. */
const MAX_CHANGED_LINES = 2000;

export function SchemaDiff({ schema, versions }: { schema: SubjectVersion; versions: number[] }) {
  const others = versions.filter((version) => version !== schema.version);
  const previous = others.findLast((version) => version < schema.version) ?? others[0];
  const [chosen, choose] = useParameter("base");
  const version = others.find((other) => String(other) === chosen) ?? previous;
  const base = useApi<SubjectVersion>(
    version ? subjectUrl(schema.subject) + path`/versions/${version}` : null,
  );
  if (!version)
    return (
      <Card>
        <Empty title="There is no other version to compare with" />
      </Card>
    );
  return (
    <Card
      title={`Changes from version ${version} to ${schema.version}`}
      aside={
        <Select
          label="Compare with"
          options={others.map(String).reverse()}
          value={version}
          onChange={(event) => choose(event.target.value)}
        />
      }
    >
      <Loaded query={base}>{(before) => <Lines before={before} after={schema} />}</Loaded>
    </Card>
  );
}

function lines(schema: SubjectVersion) {
  const references = (schema.references ?? []).map(
    ({ name, subject, version }) => `// Reference ${name}: ${subject}, version ${version}`,
  );
  return [...references, ...schemaText(schema).split("\n")];
}

function Lines({ before, after }: { before: SubjectVersion; after: SubjectVersion }) {
  const changes = useMemo(
    () => diffArrays(lines(before), lines(after), { maxEditLength: MAX_CHANGED_LINES }),
    [before, after],
  );
  if (!changes) return <Empty title="The versions differ in too many lines to compare" />;
  let [oldNumber, newNumber] = [0, 0];
  const rows = [];
  for (const { added, removed, value } of changes) {
    for (const text of value) {
      const Line = added ? "ins" : removed ? "del" : "div";
      if (!added) oldNumber += 1;
      if (!removed) newNumber += 1;
      rows.push(
        <Line key={`${oldNumber}-${newNumber}`}>
          <span className="gutter">{!added && oldNumber}</span>
          <span className="gutter">{!removed && newNumber}</span>
          <span className="gutter">{added ? "+" : removed && "−"}</span>
          <span>{highlight(text, schemaLanguage(after))}</span>
        </Line>,
      );
    }
  }
  return <div className="diff">{rows}</div>;
}
