import { expect, test } from "vitest";
import type { TopicDetails } from "../../api/generated";
import { deletionOutlook } from "./deletion";

const CLUSTER = { retention_ms: 7_200_000, may_undelete: true, topics: [] };

function topic(name: string, start_offset: number | null, end_offset: number | null) {
  const empty = { start_offset: 0, end_offset: 0 };
  return { name, partitions: [empty, { start_offset, end_offset }] } as TopicDetails;
}

test("a topic that has records, or may have some, can be undeleted", () => {
  expect(deletionOutlook(topic("orders", 0, 1), CLUSTER)).toContain("You can undelete it for 2 h");
  expect(deletionOutlook(topic("orders", null, null), CLUSTER)).toContain("You can undelete");
  expect(deletionOutlook(topic("orders", 0, 1), { ...CLUSTER, may_undelete: false })).toContain(
    "A user with Alter",
  );
});

test.each([
  ["an empty topic", topic("orders", 5, 5), CLUSTER],
  ["a coordinator's topic", topic("__consumer_offsets", 0, 1), CLUSTER],
  ["a topic without retention", topic("orders", 0, 1), { ...CLUSTER, retention_ms: 0 }],
  ["a topic of Apache Kafka", topic("orders", 0, 1), { ...CLUSTER, retention_ms: null }],
])("the deletion of %s is final", (_, details, cluster) => {
  expect(deletionOutlook(details, cluster)).toContain("cannot be undone");
});
