// Creates or edits a connector. Connect's validation returns the plugin's settings together with
// their errors, so it both builds the form and checks it. A plugin may log in to its database to
// validate, so typing alone sends no request.

import { useMutation } from "@tanstack/react-query";
import { useEffect, useRef, useState } from "react";
import { useNavigate } from "react-router";
import type { ConnectorPlugin, PluginSetting } from "../../api/generated";
import { path, request } from "../../api/http";
import { queryClient, useApi } from "../../api/queries";
import { Checkbox, Select, TextArea } from "../../components/fields";
import { FormDialog } from "../../components/FormDialog";
import { Loaded, Loading, Notice } from "../../components/states";
import { CLASS, type Config, parseConfig } from "./draft";
import { SettingFields } from "./SettingFields";

/** `stored` has the masked settings of the connector to edit. Without it, one is created. */
export function ConnectorDialog({ clusters, stored }: { clusters: string[]; stored?: Config }) {
  const navigate = useNavigate();
  const fields = useRef<HTMLDivElement>(null);
  // The page keeps polling, but the gateway needs the settings from which the edit started.
  const [previous] = useState(stored);
  const [cluster, setCluster] = useState(clusters[0]!);
  const [config, setConfig] = useState<Config>(stored ?? {});
  const [json, setJson] = useState<string | null>(null);
  const [validated, setValidated] = useState<PluginSetting[]>();
  const url = path`/api/connect/${cluster}`;
  const pluginClass = config[CLASS];
  const current = () => (json === null ? config : parseConfig(json));

  // This is not a query, which would be repeated after every change in the console.
  const { mutate: describe, ...description } = useMutation({
    mutationFn: async (plugin: { url: string; pluginClass: string }) => {
      const body = { config: { [CLASS]: plugin.pluginClass } };
      const settings = await request<PluginSetting[]>("POST", `${plugin.url}/validate`, body);
      return settings.map((setting) => ({ ...setting, errors: [] }));
    },
  });
  useEffect(() => {
    if (pluginClass) describe({ url, pluginClass });
  }, [describe, url, pluginClass]);
  useEffect(() => {
    fields.current?.querySelector<HTMLElement>("[aria-invalid=true]")?.focus();
  }, [validated]);

  async function validate() {
    const body = { config: current(), previous };
    const settings = await request<PluginSetting[]>("POST", `${url}/validate`, body);
    setValidated(settings);
    const [first, ...others] = settings.filter(({ errors }) => errors.length);
    const more = others.length ? ` (also check ${others.map(({ name }) => name).join(", ")})` : "";
    if (first) throw new Error(`${first.name}: ${first.errors.join(" ")}${more}`);
    return "The plugin accepts these settings.";
  }

  async function save() {
    await validate();
    await request("POST", `${url}/connectors`, { config: current(), previous });
    // The connector's page and the next edit need the new state.
    await queryClient.invalidateQueries();
    return `${previous ? "Saved" : "Created"} connector ${current().name}.`;
  }

  const [jsonError, setJsonError] = useState("");
  function toggleJson() {
    try {
      setConfig(current());
      setJson(json === null ? JSON.stringify(config, null, 2) : null);
      setValidated(undefined);
      setJsonError("");
    } catch (error) {
      setJsonError((error as Error).message);
    }
  }

  function choose(nextCluster: string, nextClass?: string) {
    setCluster(nextCluster);
    setConfig({ name: config.name, [CLASS]: nextClass });
    setValidated(undefined);
  }

  return (
    <FormDialog
      title={previous ? "Edit connector" : "Create connector"}
      submitLabel={previous ? "Save" : "Create"}
      isWide
      canSubmit={Boolean(json ?? pluginClass)}
      validate={validate}
      submit={save}
      onSuccess={() => {
        if (!previous) void navigate(path`/connectors/${cluster}/${current().name!.trim()}`);
      }}
    >
      {previous ? (
        <p className="muted">Saving a change restarts the connector's tasks.</p>
      ) : (
        <div className="field-row">
          <Select
            label="Connect cluster"
            options={clusters}
            value={cluster}
            onChange={(event) => choose(event.target.value)}
          />
          {json === null && (
            <PluginSelect
              url={url}
              value={pluginClass}
              onChange={(next) => choose(cluster, next)}
            />
          )}
        </div>
      )}
      <Checkbox label="Edit as JSON" checked={json !== null} onChange={toggleJson} />
      {jsonError && <Notice tone="bad">{jsonError}</Notice>}
      {json !== null && (
        <TextArea
          label="Settings as JSON"
          hint="This also takes settings that the plugin does not list, such as a converter's."
          rows={16}
          value={json}
          onChange={(event) => setJson(event.target.value)}
        />
      )}
      {json === null && pluginClass && (
        <div ref={fields} className="stack">
          {description.error && <Notice tone="bad">{description.error.message}</Notice>}
          {description.isPending || description.isIdle ? (
            <Loading />
          ) : (
            <SettingFields
              settings={validated ?? description.data ?? []}
              config={config}
              previous={previous}
              onChange={setConfig}
            />
          )}
        </div>
      )}
    </FormDialog>
  );
}

function PluginSelect(props: { url: string; value?: string; onChange: (value: string) => void }) {
  const { url, value = "", onChange } = props;
  const plugins = useApi<ConnectorPlugin[]>(`${url}/plugins`);
  // JSON may name a class by an alias, and a worker may have several versions of a class.
  const classes = new Set(["", ...(plugins.data ?? []).map((plugin) => plugin.class), value]);
  return (
    <Loaded query={plugins}>
      {() => (
        <Select
          label="Plugin"
          options={[...classes].map(
            (name) => [name, name.split(".").at(-1) || "Choose a plugin"] as const,
          )}
          value={value}
          onChange={(event) => onChange(event.target.value)}
        />
      )}
    </Loaded>
  );
}
