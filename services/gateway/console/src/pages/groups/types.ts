import type { TopicPartition } from "../../api/cluster";

export type GroupSummary = {
  name: string;
  state: string;
  type: string | null;
  protocol_type: string;
  lag: number | null;
};

export type Member = {
  id: string;
  instance_id: string | null;
  client_id: string;
  host: string;
  assignment: TopicPartition[];
};

export type GroupOffset = TopicPartition & {
  committed: number | null;
  end_offset: number | null;
  lag: number | null;
  member_id: string | null;
};

export type Group = {
  name: string;
  state: string;
  protocol: string;
  protocol_type: string;
  coordinator: number;
  lag: number;
  members: Member[];
  offsets: GroupOffset[];
};

export type LagHistory = { is_configured: boolean; samples: { time_ms: number; lag: number }[] };
