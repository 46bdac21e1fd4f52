import { useState } from "react";
import { useNavigate } from "react-router";
import type {
  DeletedTopicSummary,
  TopicDetails,
  TopicSummary,
  UndeleteRequest,
} from "../../api/generated";
import { path, request } from "../../api/http";
import { useApi } from "../../api/queries";
import { Checkbox, Input } from "../../components/fields";
import { FormDialog } from "../../components/FormDialog";
import { Notice } from "../../components/states";
import { dateTime } from "../../lib/format";
import { DELETED_TOPICS_URL } from "./deletion";

export function UndeleteDialog({ topic }: { topic: DeletedTopicSummary }) {
  const navigate = useNavigate();
  const [name, setName] = useState(topic.name);
  const namesake = useNamesake(name, topic.id);

  // The consent is for one topic ID, so that it does not carry over to another name or topic.
  const [replacedId, setReplacedId] = useState<string>();
  const isReplacing = namesake !== undefined && namesake.id === replacedId;

  async function undelete() {
    await request("POST", DELETED_TOPICS_URL + path`/${topic.id}/undelete`, {
      name,
      replaced_topic_id: isReplacing ? replacedId : undefined,
    } satisfies UndeleteRequest);
    return `Undeleted topic ${name}.`;
  }

  return (
    <FormDialog
      title="Undelete topic"
      submitLabel={isReplacing ? "Replace" : "Undelete"}
      isDestructive={isReplacing}
      canSubmit={!namesake || isReplacing}
      submit={undelete}
      onSuccess={() => void navigate(path`/topics/${name}`)}
    >
      <p>
        This brings back <strong>{topic.name}</strong>, which was deleted at{" "}
        {dateTime(topic.deleted_at_ms)}, with its records, its settings and the offsets of its
        groups.
      </p>
      <Input
        label="Name"
        required
        maxLength={249}
        value={name}
        onChange={(event) => setName(event.target.value)}
        hint="The ACLs of this name decide who can read the records."
      />
      {namesake && (
        <>
          <Notice tone="warn">
            Another topic has this name. Choose another name, or replace that topic. It is then
            deleted, and can be undeleted if it has records.
          </Notice>
          <Checkbox
            label="Replace the existing topic"
            checked={isReplacing}
            onChange={(event) => setReplacedId(event.target.checked ? namesake.id : undefined)}
          />
        </>
      )}
    </FormDialog>
  );
}

/** Returns the live topic that has the name, if there is one. */
function useNamesake(name: string, deletedId: string) {
  // Checking the list first avoids a request for each keystroke.
  const topics = useApi<TopicSummary[]>("/api/topics");
  const isListed = topics.data?.some((topic) => topic.name === name);
  const { data, error } = useApi<TopicDetails>(isListed ? path`/api/topics/${name}` : null);

  // Right after a deletion, the cache still has the deleted topic.
  return error || data?.id === deletedId ? undefined : data;
}
