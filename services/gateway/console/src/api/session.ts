// The current user and the gateway's features. `App` loads them before it shows any page, and
// provides them as a React context.

import { createContext, use } from "react";
import type { SessionInfo } from "./generated";
import { path } from "./http";

export const SessionContext = createContext<SessionInfo | null>(null);

export function useSession() {
  return use(SessionContext)!;
}

/** The prefix of the REST API v3. Pages are only shown once the cluster id is known. */
export function useClusterUrl() {
  return path`/v3/clusters/${useSession().cluster_id!}`;
}
