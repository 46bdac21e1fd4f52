import { useMutation } from "@tanstack/react-query";
import { Pause, Play, RotateCw, Trash2 } from "lucide-react";
import { useNavigate } from "react-router";
import type { ClusterStatus, ConnectorStatus } from "../../api/generated";
import { request } from "../../api/http";
import { refreshAfterChange } from "../../api/queries";
import { ChangeButton } from "../../components/ChangeButton";
import { FormDialog } from "../../components/FormDialog";
import { toast } from "../../components/toasts";

type Props = { url: string; cluster: ClusterStatus; connector: ConnectorStatus };

export function ConnectorActions({ url, cluster, connector: { name, state } }: Props) {
  const navigate = useNavigate();
  const { mutate } = useMutation({
    mutationFn: (action: string) => request("POST", `${url}/${action}`),
    onSuccess: (_, action) => toast(`Requested to ${action} ${name}.`),
    onError: (error) => toast(error.message, "bad"),
    onSettled: refreshAfterChange,
  });
  const disabledReason = cluster.read_only && "This Connect cluster is read-only in the console.";
  const isPaused = state === "PAUSED" || state === "STOPPED";
  return (
    <>
      <ChangeButton
        kind="danger"
        icon={Trash2}
        label="Delete connector"
        disabledReason={disabledReason}
      >
        <FormDialog
          title="Delete connector"
          submitLabel="Delete"
          isDestructive
          submit={() => request("DELETE", url).then(() => `Deleted connector ${name}.`)}
          onSuccess={() => void navigate("/connectors")}
        >
          <p>
            This stops <strong>{name}</strong> and deletes its settings.
          </p>
        </FormDialog>
      </ChangeButton>
      <ChangeButton
        icon={RotateCw}
        label="Restart"
        disabledReason={disabledReason}
        onClick={() => mutate("restart")}
      />
      <ChangeButton
        icon={isPaused ? Play : Pause}
        label={isPaused ? "Resume" : "Pause"}
        disabledReason={disabledReason}
        onClick={() => mutate(isPaused ? "resume" : "pause")}
      />
    </>
  );
}
