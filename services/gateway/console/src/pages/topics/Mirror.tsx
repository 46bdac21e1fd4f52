// The state of a topic that is, or once was, a mirror of a topic in another cluster.

import type { MirrorDetails, MirrorPartition, TopicDetails } from "../../api/generated";
import { Badge, Tile, type Tone } from "../../components/indicators";
import { Card } from "../../components/layout";
import { type Column, numberColumn, Table } from "../../components/Table";
import { count, duration, plural, sum } from "../../lib/format";

/** A running copier reports the source's end far more often than this. */
const MAX_SOURCE_AGE_MS = 60_000;

const TONES: Record<string, Tone> = {
  Mirroring: "good",
  Pending: "warn",
  Unavailable: "bad",
  Stopped: "bad",
};

const COLUMNS: Column<MirrorPartition>[] = [
  { title: "Partition", value: (partition) => partition.id },
  {
    title: "State",
    value: (partition) => partition.state,
    render: ({ state }) => <Badge tone={TONES[state]}>{state}</Badge>,
  },
  numberColumn("Lag", (partition) => partition.lag),
  numberColumn("Lost offsets", (partition) => partition.lost_offsets),
  numberColumn("Promoted at", (partition) => partition.promoted_at),
  { title: "Reason", value: (partition) => partition.reason },
];

/** A promoted topic stays writable while one of its partitions is unavailable. */
function isReadOnly({ partitions }: MirrorDetails) {
  return partitions.some(({ state }) => state !== "Promoted" && state !== "Unavailable");
}

/** Returns why records and partitions cannot be added to the topic, or false. */
export function readOnlyReason({ mirror }: TopicDetails) {
  return !!mirror && isReadOnly(mirror) && "A mirror is read-only until it is promoted.";
}

export function MirrorTiles({ mirror }: { mirror: MirrorDetails }) {
  const { state, lag, source_age_ms: ageMs, partitions } = mirror;
  const lost = sum(partitions.map((partition) => partition.lost_offsets)) ?? 0;
  return (
    <>
      <Tile
        label="Mirror state"
        value={state}
        tone={TONES[state]}
        note={lost > 0 && `${plural(lost, "offset")} lost`}
      />
      {isReadOnly(mirror) && (
        <Tile
          label="Mirror lag"
          value={count(lag)}
          tone={ageMs === null || ageMs > MAX_SOURCE_AGE_MS ? "warn" : undefined}
          note={ageMs === null ? "No report from a copier" : `As of ${duration(ageMs)} ago`}
        />
      )}
    </>
  );
}

export function MirrorPartitions({ mirror }: { mirror: MirrorDetails }) {
  return (
    <Card title="Mirrored partitions">
      <Table
        label="mirrored partitions"
        hasFilter={false}
        rows={mirror.partitions}
        columns={COLUMNS}
        rowKey={(partition) => partition.id}
        empty={null}
      />
    </Card>
  );
}
