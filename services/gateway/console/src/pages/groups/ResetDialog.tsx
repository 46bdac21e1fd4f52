import { useMutation } from "@tanstack/react-query";
import { type MouseEvent, useState } from "react";
import type { GroupDetails, OffsetChange, ResetRequest, ResetTarget } from "../../api/generated";
import { request } from "../../api/http";
import { type FormValues, formValues, Input, Select } from "../../components/fields";
import { FormDialog } from "../../components/FormDialog";
import { Notice } from "../../components/states";
import { plural } from "../../lib/format";
import { isShareGroup } from "./kind";
import { withUndo } from "./RestoreDialog";
import { OffsetChangeTable } from "./tables";

const TARGETS = [
  ["earliest", "Earliest offset"],
  ["latest", "Latest offset"],
  ["timestamp", "A point in time"],
  ["offset", "A specific offset"],
  ["shift", "Shift by a number"],
] as const;

/** A reset is only possible after a preview of the same input. */
export function ResetDialog({ url, group }: { url: string; group: GroupDetails }) {
  const [to, setTo] = useState("earliest");
  const send = (form: FormValues, preview: boolean) =>
    request<OffsetChange[]>("POST", url, resetRequest(form, preview));
  const preview = useMutation({ mutationFn: (form: FormValues) => send(form, true) });
  const topics = [...new Set(group.offsets.map((offset) => offset.topic))];
  const hasMembers = group.members.length > 0;

  async function reset(form: FormValues) {
    const changes = await send(form, false);
    return `Reset ${plural(changes.length, "offset")}.`;
  }

  function startPreview({ currentTarget: { form } }: MouseEvent<HTMLButtonElement>) {
    if (form!.reportValidity()) preview.mutate(formValues(form!));
  }

  return (
    <FormDialog
      title={`Reset offsets of ${group.name}`}
      submitLabel="Reset"
      isWide
      isDestructive
      canSubmit={Boolean(preview.data?.length) && !hasMembers}
      submit={(form) => withUndo(group.name, () => reset(form))}
      extraButton={
        <button type="button" className="button" onClick={startPreview}>
          Preview
        </button>
      }
    >
      {hasMembers && (
        <Notice tone="warn">Stop the group's consumers before you reset its offsets.</Notice>
      )}
      {isShareGroup(group) && (
        <p className="muted">Records from the new offsets on are delivered, even accepted ones.</p>
      )}
      <div className="field-row" onChange={() => preview.reset()}>
        <Select label="Topic" name="topic" options={[["", "All topics"], ...topics]} />
        <Input
          label="Partitions"
          name="partitions"
          placeholder="All, or 0, 1, 2"
          pattern=" *\d+( *, *\d+)* *"
        />
        <Select
          label="Reset to"
          name="to"
          options={TARGETS}
          value={to}
          onChange={(event) => setTo(event.target.value)}
        />
        {to === "timestamp" && (
          <Input label="Local time" name="value" type="datetime-local" step={1} required />
        )}
        {to === "offset" && <Input label="Offset" name="value" type="number" min={0} required />}
        {to === "shift" && (
          <Input label="Shift" name="value" type="number" placeholder="-100" required />
        )}
      </div>
      {preview.error && <Notice tone="bad">{preview.error.message}</Notice>}
      {preview.data ? (
        <OffsetChangeTable changes={preview.data} />
      ) : (
        <p className="muted">Preview the new offsets before you apply them.</p>
      )}
    </FormDialog>
  );
}

function resetRequest(
  { topic, partitions, to, value }: FormValues,
  preview: boolean,
): ResetRequest {
  return {
    topic: topic || undefined,
    partitions: partitions ? partitions.split(",").map(Number) : undefined,
    to: to as ResetTarget,
    value: value ? (to === "timestamp" ? Date.parse(value) : Number(value)) : undefined,
    preview,
  };
}
