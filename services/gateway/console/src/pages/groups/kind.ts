import type { GroupDetails } from "../../api/generated";

/** A share group has start offsets instead of commits, and its members share partitions. */
export function isShareGroup(group: GroupDetails) {
  return group.protocol_type === "share";
}

/** The members of a streams group are assigned tasks, which determine their partitions. */
export function isStreamsGroup(group: GroupDetails) {
  return group.protocol_type === "streams";
}
