import { Pencil, RotateCcw } from "lucide-react";
import type { ConfigValue, KafkaConfigList, KafkaConfigResource } from "../api/generated";
import { path, request } from "../api/http";
import { useApi } from "../api/queries";
import { bytes, duration, UNKNOWN, words } from "../lib/format";
import { useParameter } from "../lib/url";
import { ChangeButton } from "./ChangeButton";
import { Checkbox, Input } from "./fields";
import { FormDialog } from "./FormDialog";
import { Badge } from "./indicators";
import { Card } from "./layout";
import { Empty, Loaded, Notice } from "./states";
import { Table } from "./Table";

/** The settings at `url`. Those whose source is `ownSource` are set on this very resource. */
export function ConfigTable({ url, ownSource }: { url: string; ownSource: string }) {
  const configs = useApi<KafkaConfigList>(url);
  const [onlyChanged, setOnlyChanged] = useParameter("changed");
  const controls = (config: KafkaConfigResource) => (
    <>
      {config.source === ownSource && (
        <ChangeButton kind="icon" icon={RotateCcw} label={`Reset ${config.name}`}>
          <ResetDialog url={url} config={config} />
        </ChangeButton>
      )}
      <ChangeButton
        kind="icon"
        icon={Pencil}
        label={`Edit ${config.name}`}
        disabledReason={config.is_read_only && "This setting cannot change while brokers run."}
      >
        <EditDialog url={url} config={config} />
      </ChangeButton>
    </>
  );
  return (
    <Card>
      <Loaded query={configs}>
        {({ data }) => (
          <Table
            label="settings"
            rows={data.filter((config) => !onlyChanged || config.source !== "DEFAULT_CONFIG")}
            rowKey={(config) => config.name}
            empty={<Empty title="All settings have their defaults" />}
            toolbar={
              <Checkbox
                label="Hide defaults"
                checked={Boolean(onlyChanged)}
                onChange={(event) => setOnlyChanged(event.target.checked ? "1" : "")}
              />
            }
            columns={[
              { title: "Name", kind: "mono", value: (config) => config.name },
              {
                title: "Value",
                kind: "mono",
                value: (config) => config.value,
                render: (config) => (
                  <>
                    <ValueCell config={config} />
                    {config.ignored_reason && <IgnoredNote config={config} />}
                  </>
                ),
              },
              {
                title: "Source",
                value: (config) => config.source,
                render: ({ source }) => (
                  <Badge tone={source === ownSource ? "info" : "neutral"}>
                    {words(source.replace(/_CONFIG$/, ""))}
                  </Badge>
                ),
              },
              { title: "Actions", kind: "controls", render: controls },
            ]}
          />
        )}
      </Loaded>
    </Card>
  );
}

function ValueCell({ config: { name, value, is_sensitive } }: { config: KafkaConfigResource }) {
  if (is_sensitive) return <span className="muted">hidden</span>;
  const amount = Number(value);
  const format = name.endsWith(".ms") ? duration : name.endsWith(".bytes") ? bytes : null;
  const isReadable = format && amount >= 1000 && Number.isSafeInteger(amount);
  return (
    <>
      {value || UNKNOWN} {isReadable && <span className="muted">({format(amount)})</span>}
    </>
  );
}

function IgnoredNote({ config }: { config: KafkaConfigResource }) {
  return (
    <div className="muted">
      <Badge tone={config.is_default ? "neutral" : "warn"}>No effect</Badge> {config.ignored_reason}
    </div>
  );
}

function EditDialog({ url, config }: { url: string; config: KafkaConfigResource }) {
  return (
    <FormDialog
      title={`Edit ${config.name}`}
      submitLabel="Save"
      submit={async ({ value }) => {
        await request("PUT", url + path`/${config.name}`, { value } satisfies ConfigValue);
        return `Saved ${config.name}${config.ignored_reason ? ", which has no effect" : ""}.`;
      }}
    >
      {config.ignored_reason && (
        <Notice tone="warn">This setting has no effect: {config.ignored_reason}.</Notice>
      )}
      <Input
        label="Value"
        name="value"
        type={config.is_sensitive ? "password" : "text"}
        defaultValue={config.value ?? ""}
      />
    </FormDialog>
  );
}

function ResetDialog({ url, config }: { url: string; config: KafkaConfigResource }) {
  return (
    <FormDialog
      title={`Reset ${config.name}`}
      submitLabel="Reset"
      isDestructive
      submit={async () => {
        await request("DELETE", url + path`/${config.name}`);
        return `Reset ${config.name}.`;
      }}
    >
      <p>The setting returns to its default, which takes effect at once.</p>
    </FormDialog>
  );
}
