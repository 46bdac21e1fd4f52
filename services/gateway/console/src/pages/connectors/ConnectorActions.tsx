import { useMutation } from "@tanstack/react-query";
import { Pause, Pencil, Play, RotateCw, Trash2 } from "lucide-react";
import { useNavigate } from "react-router";
import type { ClusterStatus, ConnectorStatus } from "../../api/generated";
import { request } from "../../api/http";
import { refreshAfterChange, useApi } from "../../api/queries";
import { ChangeButton } from "../../components/ChangeButton";
import { FormDialog } from "../../components/FormDialog";
import { toast } from "../../components/toasts";
import { ConnectorDialog } from "./ConnectorDialog";
import type { Config } from "./draft";
import { readOnlyReason } from "./status";

type Props = { url: string; cluster: ClusterStatus; connector: ConnectorStatus };

export function ConnectorActions({ url, cluster, connector }: Props) {
  const { name, state } = connector;
  const config = useApi<Config>(`${url}/config`);
  const navigate = useNavigate();
  const { mutate } = useMutation({
    mutationFn: (action: string) => request("POST", `${url}/${action}`),
    onSuccess: (_, action) => toast(`Requested to ${action} ${name}.`),
    onError: (error) => toast(error.message, "bad"),
    onSettled: refreshAfterChange,
  });
  const disabledReason = readOnlyReason(cluster, connector);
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
        disabledReason={cluster.read_only && disabledReason}
        onClick={() => mutate("restart")}
      />
      <ChangeButton
        icon={isPaused ? Play : Pause}
        label={isPaused ? "Resume" : "Pause"}
        disabledReason={disabledReason}
        onClick={() => mutate(isPaused ? "resume" : "pause")}
      />
      <ChangeButton
        kind="primary"
        icon={Pencil}
        label="Edit connector"
        disabledReason={disabledReason || (!config.data && "The settings are not loaded.")}
      >
        <ConnectorDialog clusters={[cluster.name]} stored={config.data} />
      </ChangeButton>
    </>
  );
}
