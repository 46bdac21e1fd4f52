import { useNavigate } from "react-router";
import type { GroupDetails, SaveDetails, SaveList } from "../../api/generated";
import { hasStatus, path, request } from "../../api/http";
import { useApi } from "../../api/queries";
import { FormDialog } from "../../components/FormDialog";
import { Notice } from "../../components/states";
import type { Outcome } from "../../components/toasts";
import { dateTime, plural } from "../../lib/format";
import { newSave, plannedOffsets, savesUrl } from "./saves";
import { OffsetChangeTable } from "./tables";

/**
 * Runs `change`, which returns a message for the user. If the coordinator has saved offsets for it,
 * the outcome offers to restore them.
 */
export async function withUndo(group: string, change: () => Promise<string>): Promise<Outcome> {
  // The change does not depend on these requests, so their failure only costs the offer.
  const fetchSaves = () => request<SaveList>("GET", savesUrl(group)).catch(() => null);
  const before = await fetchSaves();
  const text = await change();
  const after = await fetchSaves();

  const save = before && after && newSave(before, after);
  return { text, undoDialog: save && <RestoreDialog name={group} save={save} /> };
}

/** Shows the offsets of a save beside the current ones, and sets the group's offsets to them. */
export function RestoreDialog({ name, save }: { name: string; save: SaveDetails }) {
  const navigate = useNavigate();
  const { data, error } = useApi<GroupDetails>(path`/api/groups/${name}`);
  // The cache keeps the last state of a group that has been deleted.
  const group = hasStatus(error, 404) ? undefined : data;
  const hasMembers = Boolean(group?.members.length);
  const moment =
    save.cause === "topic_undeleted"
      ? "when the topic was undeleted"
      : `before the change by ${save.principal}`;

  async function restore() {
    await request("POST", savesUrl(name) + path`/${save.id}/restore`);
    return `Restored ${plural(save.offsets.length, "offset")}.`;
  }

  return (
    <FormDialog
      title={`Restore offsets of ${name}`}
      submitLabel="Restore"
      isWide
      canSubmit={!hasMembers}
      submit={() => withUndo(name, restore)}
      onSuccess={() => void navigate(path`/groups/${name}`)}
    >
      {hasMembers && (
        <Notice tone="warn">Stop the group's consumers before you restore its offsets.</Notice>
      )}
      {save.omitted_partitions > 0 && (
        <Notice tone="warn">
          The restore leaves out {plural(save.omitted_partitions, "partition")} of a deleted topic
          {save.is_share_group && ", or without a leader at the time of the save"}. After undeleting
          a topic, restore this save again.
        </Notice>
      )}
      <p>
        The group goes back to the offsets that it had {moment} at {dateTime(save.saved_at_ms)}.
        {save.is_share_group && " Records from those offsets on are delivered, even accepted ones."}
      </p>
      <OffsetChangeTable changes={plannedOffsets(save, group?.offsets ?? [])} />
    </FormDialog>
  );
}
