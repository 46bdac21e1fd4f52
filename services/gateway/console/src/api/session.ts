import { createContext, use } from "react";
import { path } from "./http";

export type Session = {
  user: string | null;
  login_required: boolean;
  password_login: boolean;
  oidc_login: boolean;
  read_only: boolean;
  cluster_id: string | null;
  version: string;
  schema_registry: boolean;
};

export const SessionContext = createContext<Session | null>(null);

export function useSession() {
  return use(SessionContext)!;
}

/** The prefix of the REST API v3. Pages are only shown once the cluster id is known. */
export function useClusterUrl() {
  return path`/v3/clusters/${useSession().cluster_id!}`;
}
