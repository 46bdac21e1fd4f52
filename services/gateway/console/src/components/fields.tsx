// Labelled form controls.

import { type ComponentProps, type ReactNode, type SyntheticEvent, useId } from "react";

export type FormValues = Record<string, string>;

export function formValues(form: HTMLFormElement) {
  return Object.fromEntries(new FormData(form)) as FormValues;
}

/** Keeps the browser from submitting a form, and returns the values of its named controls. */
export function submitted(event: SyntheticEvent<HTMLFormElement>) {
  event.preventDefault();
  return formValues(event.currentTarget);
}

type Labelled = { label: string; hint?: ReactNode };

function Field({ label, hint, control }: Labelled & { control: (ids: object) => ReactNode }) {
  const id = useId();
  return (
    <div className="field">
      <label htmlFor={id}>{label}</label>
      {control({ id, "aria-describedby": hint ? `${id}-hint` : undefined })}
      {hint && <small id={`${id}-hint`}>{hint}</small>}
    </div>
  );
}

export function Input({ label, hint, ...props }: Labelled & ComponentProps<"input">) {
  const control = (ids: object) => (
    <input autoComplete="off" spellCheck={false} {...ids} {...props} />
  );
  return <Field label={label} hint={hint} control={control} />;
}

export function TextArea({ label, hint, ...props }: Labelled & ComponentProps<"textarea">) {
  const control = (ids: object) => <textarea spellCheck={false} {...ids} {...props} />;
  return <Field label={label} hint={hint} control={control} />;
}

/** Each option is a value, or a value and its label. */
export type Options = readonly (string | readonly [string, string])[];

export function Select(all: Labelled & { options: Options } & ComponentProps<"select">) {
  const { label, hint, options, ...props } = all;
  const pairs = options.map((option) => (typeof option === "string" ? [option, option] : option));
  const control = (ids: object) => (
    <select {...ids} {...props}>
      {pairs.map(([value, text]) => (
        <option key={value} value={value}>
          {text}
        </option>
      ))}
    </select>
  );
  return <Field label={label} hint={hint} control={control} />;
}

export function Checkbox({ label, ...props }: { label: string } & ComponentProps<"input">) {
  return (
    <label className="checkbox">
      <input type="checkbox" {...props} /> {label}
    </label>
  );
}

/** Parses lines of the form name=value. */
export function parsePairs(label: string, text = "") {
  const lines = text.split(/\r?\n/).filter((line) => line.trim());
  return lines.map((line) => {
    const split = line.indexOf("=");
    if (split < 1) throw new Error(`${label}: "${line}" must have the form name=value.`);
    return { name: line.slice(0, split).trim(), value: line.slice(split + 1) };
  });
}
