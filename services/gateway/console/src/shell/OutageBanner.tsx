// The notice above every page during an outage: what is unreachable, whether the metadata quorum
// is lost, and how old that knowledge is. `Loaded` adds the age of a page's own data. Brokers that
// are up but sick are listed there too.

import { type QueryFilters, useQuery, useQueryClient } from "@tanstack/react-query";
import { type ReactNode, useEffect, useRef } from "react";
import type { ClusterHealth } from "../api/generated";
import { request } from "../api/http";
import { Age } from "../components/Age";

const HEALTH_URL = "/api/health";
const REFRESH_INTERVAL_MS = 3000;
/** The gateway answers sooner than this even if all brokers hang. */
const TIMEOUT_MS = 3000;

/** The cluster's health, and why it is unknown if the gateway did not report it. */
export function useHealth() {
  const { data, dataUpdatedAt, error, errorUpdateCount } = useQuery({
    queryKey: [HEALTH_URL],
    queryFn: () => request<ClusterHealth>("GET", HEALTH_URL, undefined, TIMEOUT_MS),
    refetchInterval: REFRESH_INTERVAL_MS,
  });
  // A query without data forgets its error while it is tried again.
  const failure =
    error?.message ?? (!data && errorUpdateCount ? "The gateway did not respond." : "");
  return { data, dataUpdatedAt, failure };
}

export function OutageBanner() {
  const { data, dataUpdatedAt, failure } = useHealth();
  useReloadOnChange(failure ? "unavailable" : data?.problems.join());
  const age = data?.age_ms != null && <Age sinceMs={dataUpdatedAt - data.age_ms} />;
  if (failure || data?.source_broker === null) {
    return (
      <Banner problems={failure ? [failure] : data!.problems}>
        The state of the cluster and of its metadata quorum is unknown.
        {age && <> A broker last responded {age}.</>}
      </Banner>
    );
  }
  const symptoms = data?.symptoms ?? [];
  if (!data?.problems.length) {
    return symptoms.length === 0 ? null : (
      <Banner title="Sick brokers" tone="warn" problems={symptoms}>
        Learned {age}. For the next steps, run <code>millracectl cluster health</code>.
      </Banner>
    );
  }
  return (
    <Banner problems={[...data.problems, ...symptoms]}>
      {data.quorum !== "lost" && `The metadata quorum is ${data.quorum}. `}
      Learned from broker {data.source_broker}, {age}. Sizes, lags, and the lists of groups and
      transactions cover only the brokers that are up.
    </Banner>
  );
}

interface BannerProps {
  title?: string;
  tone?: "bad" | "warn";
  problems: string[];
  children: ReactNode;
}

function Banner({ title = "Outage", tone = "bad", problems, children }: BannerProps) {
  return (
    <section className={`notice ${tone} outage`} aria-label={title} aria-live="polite">
      <strong>{title}</strong>
      <ul>
        {problems.map((problem) => (
          <li key={problem}>{problem}</li>
        ))}
      </ul>
      <p>{children}</p>
    </section>
  );
}

/** Reloads the page's data when the outage changes, so that the page agrees with the banner. */
function useReloadOnChange(outage: string | undefined) {
  const client = useQueryClient();
  const previous = useRef(outage);
  useEffect(() => {
    if (previous.current !== undefined && previous.current !== outage) {
      const page: QueryFilters = { predicate: (query) => query.queryKey[0] !== HEALTH_URL };
      // A request in flight may predate the change. Invalidating alone would keep a first load.
      void client
        .cancelQueries({ ...page, type: "active" })
        .then(() => client.invalidateQueries(page));
    }
    previous.current = outage;
  }, [client, outage]);
}
