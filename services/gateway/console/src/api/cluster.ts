// Response bodies about brokers and topics. The gateway's /openapi.json describes each field.

export type Disk = {
  path: string;
  total_bytes: number | null;
  usable_bytes: number | null;
  size_bytes: number;
  error: string | null;
};

export type Broker = {
  id: number;
  host: string;
  port: number;
  rack: string | null;
  is_up: boolean;
  state: "active" | "cordoned" | "draining";
  replicas: number;
  leaders: number;
  disks: Disk[] | null;
};

export type TopicPartition = { topic: string; partition: number };

export type Move = TopicPartition & { replicas: number[]; adding: number[]; removing: number[] };

export type Rebalancing = {
  is_enabled: boolean | null;
  moves: Move[];
  total_moves: number;
  drains: {
    broker: number;
    replicas_left: number;
    replicas_at_start: number;
    blocker: string | null;
  }[];
};

export type Cluster = {
  cluster_id: string;
  controller: number | null;
  topics: number;
  partitions: number;
  under_replicated: number;
  offline: number;
  brokers: Broker[];
  rebalancing: Rebalancing | null;
};

export type MetricsSample = {
  time_ms: number;
  produced_bytes_per_second: number;
  fetched_bytes_per_second: number;
  produced_records_per_second: number;
  produce_p50_ms: number | null;
  produce_p99_ms: number | null;
  fetch_p50_ms: number | null;
  fetch_p99_ms: number | null;
  under_replicated: number;
};

export type Metrics = {
  is_configured: boolean;
  interval_ms: number;
  errors: string[];
  samples: MetricsSample[];
};

export type TopicSummary = {
  name: string;
  is_internal: boolean;
  partitions: number;
  replication_factor: number;
  under_replicated: number;
  offline: number;
  size_bytes: number | null;
};

export type Partition = {
  id: number;
  leader: number | null;
  replicas: number[];
  in_sync: number[];
  start_offset: number | null;
  end_offset: number | null;
  size_bytes: number | null;
};

export type Topic = { name: string; id: string; is_internal: boolean; partitions: Partition[] };
