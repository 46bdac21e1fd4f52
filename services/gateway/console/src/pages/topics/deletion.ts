// Predicts whether the brokers keep a topic after its deletion, so that it can be undeleted.

import type { DeletedTopicList, TopicDetails } from "../../api/generated";
import { duration } from "../../lib/format";

export const DELETED_TOPICS_URL = "/api/deleted-topics";
export const NEEDS_ALTER = "Undeleting a topic needs the permission Alter on the cluster.";

/** The brokers create these topics again at once, and so never keep them. */
const COORDINATOR_TOPICS = ["__consumer_offsets", "__transaction_state", "__share_group_state"];

/** Returns why a deletion of the topic is final, or null if the brokers would keep the topic. */
export function reasonNotKept(topic: TopicDetails, { retention_ms }: DeletedTopicList) {
  if (!retention_ms) return "This cluster does not keep deleted topics";
  if (COORDINATOR_TOPICS.includes(topic.name)) return "The brokers' own topics are not kept";

  // An unreachable partition has no offsets, and may have records.
  const isEmpty = topic.partitions.every(
    ({ start_offset: start, end_offset: end }) => start !== null && start === end,
  );
  return isEmpty ? "A topic without records is not kept" : null;
}

/** Tells a user who is about to delete the topic whether that can be undone. */
export function deletionOutlook(topic: TopicDetails, deleted: DeletedTopicList) {
  const reason = reasonNotKept(topic, deleted);
  if (reason) return `${reason}, so this cannot be undone.`;

  const subject = deleted.may_undelete ? "You" : "A user with Alter on the cluster";
  const time = duration(deleted.retention_ms);
  return `${subject} can undelete it for ${time}, unless the brokers need its space earlier.`;
}
