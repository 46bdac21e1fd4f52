import { useNavigate } from "react-router";
import type { GroupDetails, SaveList } from "../../api/generated";
import { request } from "../../api/http";
import { useApi } from "../../api/queries";
import { FormDialog } from "../../components/FormDialog";
import { withUndo } from "./RestoreDialog";
import { savesUrl } from "./saves";

export function DeleteGroupDialog({ url, group }: { url: string; group: GroupDetails }) {
  const navigate = useNavigate();
  const saves = useApi<SaveList>(savesUrl(group.name));
  const hasOffsets = group.offsets.some((offset) => offset.committed !== null);
  const remove = () => request("DELETE", url).then(() => `Deleted group ${group.name}.`);
  return (
    <FormDialog
      title="Delete group"
      submitLabel="Delete"
      isDestructive
      submit={() => withUndo(group.name, remove)}
      onSuccess={() => void navigate("/groups")}
    >
      <p>
        This deletes <strong>{group.name}</strong> and its committed offsets.
        {saves.data?.is_supported && hasOffsets && " They are saved, so you can restore them."}
      </p>
    </FormDialog>
  );
}
