import type {
  CreateTopic,
  KafkaConfigList,
  PartitionCount,
  TopicDetails,
} from "../../api/generated";
import { path, request } from "../../api/http";
import { useClusterUrl } from "../../api/session";
import { type FormValues, Input, parsePairs, Select, TextArea } from "../../components/fields";
import { FormDialog } from "../../components/FormDialog";
import { Notice } from "../../components/states";
import { toast } from "../../components/toasts";
import { plural } from "../../lib/format";

const HOUR_MS = 3_600_000;
const DEFAULT = ["", "Broker default"] as const;
const RETENTIONS = [
  DEFAULT,
  [String(HOUR_MS), "1 hour"],
  [String(24 * HOUR_MS), "1 day"],
  [String(7 * 24 * HOUR_MS), "7 days"],
  [String(30 * 24 * HOUR_MS), "30 days"],
  ["-1", "Unlimited"],
] as const;

/** Warns about a new topic's settings that have no effect, if the user may read its settings. */
async function warnAboutIgnored(configsUrl: string) {
  const configs = await request<KafkaConfigList>("GET", configsUrl).catch(() => null);
  const warnings = (configs?.data ?? [])
    .filter((config) => config.ignored_reason && config.source === "DYNAMIC_TOPIC_CONFIG")
    .map((config) => `${config.name} has no effect: ${config.ignored_reason}.`);
  if (warnings.length > 0) toast(warnings.join(" "), "warn");
}

export function CreateTopicDialog() {
  const url = `${useClusterUrl()}/topics`;
  async function create({ name, partitions, replicas, settings, ...selected }: FormValues) {
    const configs = Object.entries(selected).map(([name, value]) => ({ name, value }));
    await request("POST", url, {
      topic_name: name!,
      partitions_count: partitions ? Number(partitions) : undefined,
      replication_factor: replicas ? Number(replicas) : undefined,
      configs: [
        ...configs.filter((config) => config.value),
        ...parsePairs("Other settings", settings),
      ],
    } satisfies CreateTopic);
    if (settings) await warnAboutIgnored(url + path`/${name!}/configs`);
    return `Created topic ${name}.`;
  }
  return (
    <FormDialog title="Create topic" submitLabel="Create" submit={create}>
      <Input
        label="Name"
        name="name"
        required
        maxLength={249}
        hint="Letters, digits, periods, underscores and hyphens."
      />
      <div className="field-row">
        <Input
          label="Partitions"
          name="partitions"
          type="number"
          min={1}
          placeholder={DEFAULT[1]}
        />
        <Input
          label="Replication factor"
          name="replicas"
          type="number"
          min={1}
          placeholder={DEFAULT[1]}
        />
      </div>
      <div className="field-row">
        <Select
          label="Cleanup policy"
          name="cleanup.policy"
          options={[DEFAULT, "delete", "compact", "compact,delete"]}
        />
        <Select label="Retention" name="retention.ms" options={RETENTIONS} />
      </div>
      <TextArea
        label="Other settings"
        name="settings"
        rows={3}
        hint="One name=value on each line. Times and sizes can have a unit, as in 7d or 1GiB."
      />
    </FormDialog>
  );
}

export function AddPartitionsDialog({ topic }: { topic: TopicDetails }) {
  const url = useClusterUrl() + path`/topics/${topic.name}`;
  const minimum = topic.partitions.length + 1;
  async function add({ total }: FormValues) {
    await request("PATCH", url, { partitions_count: Number(total) } satisfies PartitionCount);
    return `${topic.name} now has ${plural(Number(total), "partition")}.`;
  }
  return (
    <FormDialog title="Add partitions" submitLabel="Add" submit={add}>
      <Input
        label="New total"
        name="total"
        type="number"
        required
        min={minimum}
        defaultValue={minimum}
      />
      <Notice tone="warn">
        Partitions cannot be removed again, and existing keys may map to other partitions.
      </Notice>
    </FormDialog>
  );
}
