// Lists the offsets that a group had before its latest resets and deletions. They outlive the group.

import { Undo2 } from "lucide-react";
import { useNavigate } from "react-router";
import type { GroupDetails, SaveDetails, SaveList } from "../../api/generated";
import { path, request } from "../../api/http";
import { useApi } from "../../api/queries";
import { ChangeButton } from "../../components/ChangeButton";
import { type FormValues, Input } from "../../components/fields";
import { FormDialog } from "../../components/FormDialog";
import { Card } from "../../components/layout";
import { Empty, Loaded } from "../../components/states";
import { type Column, numberColumn, Table } from "../../components/Table";
import { dateTime, UNKNOWN } from "../../lib/format";
import { RestoreDialog } from "./RestoreDialog";
import { CAUSES, savesUrl } from "./saves";

const NO_TOPICS = "The topics of these offsets are deleted, or you may not describe them.";

const COLUMNS: Column<SaveDetails>[] = [
  {
    title: "Saved at",
    kind: "nowrap",
    value: (save) => save.id,
    render: (save) => dateTime(save.saved_at_ms),
  },
  { title: "Cause", kind: "nowrap", value: (save) => CAUSES[save.cause] },
  { title: "Changed by", kind: "name", value: (save) => save.principal },
  {
    title: "Topics",
    kind: "name",
    value: (save) => [...new Set(save.offsets.map(({ topic }) => topic))].join(", ") || UNKNOWN,
  },
  numberColumn("Partitions", (save) => save.offsets.length),
];

export function SavedOffsets({ group }: { group: GroupDetails }) {
  const saves = useApi<SaveList>(savesUrl(group.name));
  return (
    <Card>
      <Loaded query={saves}>{(data) => <SaveTable name={group.name} list={data} />}</Loaded>
    </Card>
  );
}

/** Shows nothing for a name that has no saves, which is usually that of a group that never existed. */
export function SavesOfMissingGroup({ name }: { name: string }) {
  const { data } = useApi<SaveList>(savesUrl(name));
  if (!data?.saves.length) return null;
  return (
    <Card title="Saved offsets of the deleted group">
      <SaveTable name={name} list={data} />
    </Card>
  );
}

function SaveTable({ name, list }: { name: string; list: SaveList }) {
  // The button also works while the group has members, because its dialog shows the offsets.
  const controls: Column<SaveDetails> = {
    title: "Actions",
    kind: "controls",
    render: (save) => (
      <ChangeButton
        icon={Undo2}
        label="Restore"
        disabledReason={save.offsets.length === 0 && NO_TOPICS}
      >
        <RestoreDialog name={name} save={save} />
      </ChangeButton>
    ),
  };
  return (
    <Table
      label="saved offsets"
      prefix="saves."
      defaultSort="-saved at"
      hasFilter={false}
      rows={list.saves}
      columns={[...COLUMNS, controls]}
      rowKey={(save) => save.id}
      empty={
        <Empty title="No saved offsets">
          {list.is_supported
            ? "The offsets from before the last three resets or deletions appear here."
            : "Only Millrace's brokers save offsets before a reset or a deletion."}
        </Empty>
      }
    />
  );
}

/** Asks for a name, because the brokers have no list of deleted groups. */
export function FindDeletedGroupDialog() {
  const navigate = useNavigate();
  async function openSaves({ name }: FormValues) {
    const { saves } = await request<SaveList>("GET", savesUrl(name!));
    if (saves.length === 0) throw new Error(`No offsets of a group named ${name} are saved.`);
    await navigate(path`/groups/${name!}` + "?tab=saved+offsets");
    return "";
  }
  return (
    <FormDialog title="Restore group" submitLabel="Show saved offsets" submit={openSaves}>
      <Input
        label="Name"
        name="name"
        required
        hint="A deleted group is not listed, but its offsets are saved under its name."
      />
    </FormDialog>
  );
}
