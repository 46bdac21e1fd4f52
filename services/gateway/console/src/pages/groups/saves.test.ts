import { expect, test } from "vitest";
import type { OffsetDetails, SaveDetails } from "../../api/generated";
import { newSave, plannedOffsets } from "./saves";

function save(id: number, ...offsets: (number | null)[]) {
  const saved = offsets.map((offset, partition) => ({ topic: "orders", partition, offset }));
  return { id, offsets: saved } as SaveDetails;
}

const list = (...saves: SaveDetails[]) => ({ is_supported: true, saves });

test("a change is undone by the save that it has added or extended", () => {
  expect(newSave(list(), list(save(1, 4)))?.id).toBe(1);
  expect(newSave(list(save(1, 4)), list(save(2, 9), save(1, 4)))?.id).toBe(2);
  expect(newSave(list(save(1, 4)), list(save(1, 4, 5)))?.id).toBe(1);
});

test("an earlier save, or one without visible offsets, undoes nothing", () => {
  expect(newSave(list(), list())).toBeUndefined();
  expect(newSave(list(save(1, 4)), list(save(1, 4)))).toBeUndefined();
  expect(newSave(list(), list(save(1)))).toBeUndefined();
});

test("a restore changes only the partitions of its save", () => {
  const current = [1, 2].map((partition) => ({ topic: "orders", partition, committed: 7 }));
  expect(plannedOffsets(save(1, 4, null), current as OffsetDetails[])).toEqual([
    { topic: "orders", partition: 0, current: null, target: 4 },
    { topic: "orders", partition: 1, current: 7, target: null },
  ]);
});
