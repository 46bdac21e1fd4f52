import type { GroupDetails } from "../../api/generated";

/** A share group has start offsets instead of commits, and its members share partitions. */
export function isShareGroup(group: GroupDetails) {
  return group.protocol_type === "share";
}
