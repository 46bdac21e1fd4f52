import { useId, useState } from "react";
import type { PluginSetting } from "../../api/generated";
import { Checkbox, Input, TextArea } from "../../components/fields";
import { CLASS, type Config, MASK } from "./draft";

type Props = { config: Config; previous?: Config; onChange: (config: Config) => void };
type Setting = Partial<PluginSetting> & { name: string };

/** A field for each setting that is important, set or invalid, and on request for all others. */
export function SettingFields({ settings, ...props }: Props & { settings: PluginSetting[] }) {
  const [showsAll, setShowsAll] = useState(false);
  const undeclared = Object.keys(props.config)
    .filter((name) => !settings.some((setting) => setting.name === name))
    .map((name) => ({ name }));
  const isShown = ({ name, required, important, errors }: Setting) =>
    errors?.length ||
    (name !== CLASS && (showsAll || required || important || name in props.config));
  return (
    <>
      <Checkbox
        label="Show all settings"
        checked={showsAll}
        onChange={(event) => setShowsAll(event.target.checked)}
      />
      {[...settings, ...undeclared].filter(isShown).map((setting) => (
        <SettingField key={setting.name} setting={setting} {...props} />
      ))}
    </>
  );
}

function SettingField({ setting, config, previous, onChange }: Props & { setting: Setting }) {
  const { name, type, errors = [] } = setting;
  const value = config[name] ?? "";
  const listId = useId();
  // A field of one line would drop the line breaks of a query or a certificate.
  const [isMultiline] = useState(value.includes("\n"));
  const hasStoredSecret = previous?.[name] === MASK;
  const isKept = hasStoredSecret && value === MASK;
  const choices = type === "BOOLEAN" ? ["true", "false"] : (setting.recommended_values ?? []);

  const field = {
    label: name,
    value: isKept ? "" : value,
    placeholder: isKept ? "Hidden. Leave empty to keep it." : (setting.default_value ?? ""),
    readOnly: previous && name === "name",
    "aria-required": setting.required,
    "aria-invalid": errors.length > 0,
    hint: (
      <>
        {errors.length > 0 && <strong className="field-error">{errors.join(" ")}</strong>}
        {setting.required && "Required. "}
        {setting.documentation?.replace(/`|<\/?code>/g, "")}
      </>
    ),
    onChange: ({ target }: { target: { value: string } }) =>
      onChange({ ...config, [name]: target.value || (hasStoredSecret ? MASK : undefined) }),
  };
  if (isMultiline) return <TextArea {...field} rows={4} />;
  if (type === "PASSWORD") return <Input {...field} type="password" autoComplete="new-password" />;
  return (
    <>
      <Input {...field} list={choices.length ? listId : undefined} />
      <datalist id={listId}>
        {choices.map((choice) => (
          <option key={choice} value={choice} />
        ))}
      </datalist>
    </>
  );
}
