import type { RestorePointSummary } from "../../api/generated";
import { useApi } from "../../api/queries";
import { hasStatus } from "../../api/http";
import { Badge } from "../../components/indicators";
import { Card } from "../../components/layout";
import { bytes, dateTime, duration, plural } from "../../lib/format";

/** Says how far back the cluster can be restored. It is hidden if the cluster has no bucket. */
export function BackupCard() {
  const { data, error } = useApi<RestorePointSummary>("/api/restore-points");
  if (!data?.is_enabled || hasStatus(error, 403)) return null;

  const problem = error ? `The restore points are unknown: ${error.message}` : data.problem;
  const state = <Badge tone={problem ? "warn" : "good"}>{problem ? "Behind" : "Current"}</Badge>;
  return (
    <Card title="Backup" aside={state}>
      <div className="card-body">
        {problem && <p>{problem}</p>}
        {data.newest_complete_ms !== null && (
          <p>
            The newest complete restore point is {duration(data.newest_complete_age_ms)} old, from{" "}
            {dateTime(data.newest_complete_ms)}. The oldest point is from {dateTime(data.oldest_ms)}
            .
          </p>
        )}
        {data.points === 0 && <p>There is no restore point yet.</p>}
        {Boolean(data.points) && (
          <p className="muted">
            The newest point has {plural(data.included_topics, "topic")} in {bytes(data.size_bytes)}
            {data.excluded_topics > 0 && `, and lacks ${plural(data.excluded_topics, "topic")}`}.
          </p>
        )}
      </div>
    </Card>
  );
}
