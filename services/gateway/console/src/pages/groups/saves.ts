// A save holds the offsets that one reset or deletion has replaced. These functions compare saves
// with each other, and with a group's current offsets.

import type { OffsetDetails, SaveDetails, SavedBefore, SaveList } from "../../api/generated";
import { path } from "../../api/http";

export const CAUSES: Record<SavedBefore, string> = {
  reset: "Offsets reset",
  offsets_deleted: "Offsets deleted",
  group_deleted: "Group deleted",
  topic_undeleted: "Topic undeleted",
};

/** An offset that is about to change. A null `target` removes it. */
export type PlannedOffset = {
  topic: string;
  partition: number;
  current: number | null;
  target: number | null;
};

export function savesUrl(group: string) {
  return path`/api/groups/${group}/saves`;
}

/** Returns the save that a change has caused, if any. A change that loses no offset causes none. */
export function newSave(before: SaveList, after: SaveList) {
  const [previous] = before.saves;
  const [latest] = after.saves;
  if (!latest?.offsets.length) return undefined;

  // The coordinator adds a change of other partitions to a save that is only seconds old.
  const isNew = latest.id !== previous?.id || latest.offsets.length > previous.offsets.length;
  return isNew ? latest : undefined;
}

export function plannedOffsets(save: SaveDetails, offsets: OffsetDetails[]): PlannedOffset[] {
  const committed = new Map(
    offsets.map((offset) => [`${offset.topic}/${offset.partition}`, offset.committed]),
  );
  return save.offsets.map(({ topic, partition, offset }) => ({
    topic,
    partition,
    current: committed.get(`${topic}/${partition}`) ?? null,
    target: offset,
  }));
}
