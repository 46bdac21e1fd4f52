import { useState } from "react";
import { useNavigate } from "react-router";
import type { DeletedTopicList, TopicDetails } from "../../api/generated";
import { path, request } from "../../api/http";
import { useApi } from "../../api/queries";
import { useClusterUrl } from "../../api/session";
import { Input } from "../../components/fields";
import { FormDialog } from "../../components/FormDialog";
import type { Outcome } from "../../components/toasts";
import { DELETED_TOPICS_URL, deletionOutlook, reasonNotKept } from "./deletion";
import { UndeleteDialog } from "./UndeleteDialog";

export function DeleteTopicDialog({ topic }: { topic: TopicDetails }) {
  const url = useClusterUrl() + path`/topics/${topic.name}`;
  const deleted = useApi<DeletedTopicList>(DELETED_TOPICS_URL);
  const navigate = useNavigate();
  const [typed, setTyped] = useState("");

  async function remove(): Promise<Outcome> {
    await request("DELETE", url);
    const kept = await findUndeletable(topic);
    return {
      text: `Deleted topic ${topic.name}.`,
      undoDialog: kept && <UndeleteDialog topic={kept} />,
    };
  }

  return (
    <FormDialog
      title="Delete topic"
      submitLabel="Delete"
      isDestructive
      canSubmit={typed === topic.name}
      submit={remove}
      onSuccess={() => void navigate("/topics")}
    >
      <p>
        This deletes <strong>{topic.name}</strong> and all of its records.{" "}
        {deleted.data ? deletionOutlook(topic, deleted.data) : "That may be permanent."}
      </p>
      <Input
        label="Type the topic's name to confirm"
        value={typed}
        onChange={(event) => setTyped(event.target.value)}
      />
    </FormDialog>
  );
}

/** Returns the list's entry for a topic that was just deleted, if the user can undelete it. */
async function findUndeletable(topic: TopicDetails) {
  // The deletion has succeeded, so a failure of this request must not be reported as its failure.
  const deleted = await request<DeletedTopicList>("GET", DELETED_TOPICS_URL).catch(() => null);

  // A topic without records is listed too, for the moment until the brokers have measured it.
  if (!deleted?.may_undelete || reasonNotKept(topic, deleted)) return undefined;
  return deleted.topics.find((kept) => kept.id === topic.id);
}
