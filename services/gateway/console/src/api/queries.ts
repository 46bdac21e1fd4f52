// The cache of GET responses, built on TanStack Query and keyed by URL. Visible data is polled, and
// every change invalidates the whole cache, so a page need not know which URLs it affects.

import {
  keepPreviousData,
  MutationCache,
  QueryCache,
  QueryClient,
  useQuery,
  type UseQueryResult,
} from "@tanstack/react-query";
import { useState } from "react";
import { hasStatus, request } from "./http";

export const SESSION_URL = "/api/session";
const REFRESH_INTERVAL_MS = 10_000;
/** The time a change takes to reach the metadata of the other brokers, with a margin. */
const PROPAGATION_DELAY_MS = 1000;

/** After a 401, reloading the session brings up the login page. */
export function checkSession(error: unknown) {
  if (hasStatus(error, 401)) void queryClient.invalidateQueries({ queryKey: [SESSION_URL] });
}

export const queryClient: QueryClient = new QueryClient({
  queryCache: new QueryCache({ onError: checkSession }),
  mutationCache: new MutationCache({ onError: checkSession }),
  defaultOptions: {
    // A gateway on loopback is reachable even if the browser considers itself offline.
    queries: { retry: false, networkMode: "always" },
    mutations: { networkMode: "always" },
  },
});

/**
 * Loads `url`, unless it is null, and keeps it fresh while the page is visible. With
 * `keepsPreviousData`, the data of the previous URL stays until that of a new one has loaded.
 */
export function useApi<T>(url: string | null, { keepsPreviousData = false } = {}) {
  return useQuery<T>({
    queryKey: [url],
    queryFn: () => request<T>("GET", url!),
    enabled: url !== null,
    placeholderData: keepsPreviousData ? keepPreviousData : undefined,
    // Each denied request adds a line to the brokers' audit log.
    refetchInterval: ({ state }) => (hasStatus(state.error, 403) ? false : REFRESH_INTERVAL_MS),
  });
}

/**
 * Returns whether the latest response to a query was a 404. A query without data forgets its error
 * during each reload, which would close any dialog in the part of the page that needs the answer.
 */
export function useIsMissing(query: UseQueryResult<unknown>) {
  const [wasMissing, setWasMissing] = useState(false);
  const isReloading = query.isPending && query.errorUpdateCount > 0;
  const isMissing = isReloading ? wasMissing : hasStatus(query.error, 404);
  if (isMissing !== wasMissing) setWasMissing(isMissing);
  return isMissing;
}

export function refreshAfterChange() {
  void queryClient.invalidateQueries();
  setTimeout(() => void queryClient.invalidateQueries(), PROPAGATION_DELAY_MS);
}
