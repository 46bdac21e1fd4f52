// Loads the session, and then shows either the login page or the sidebar and the current page.

import { useEffect } from "react";
import { useLocation } from "react-router";
import type { SessionInfo } from "../api/generated";
import { queryClient, SESSION_URL, useApi } from "../api/queries";
import { SessionContext } from "../api/session";
import { Page } from "../components/layout";
import { ErrorState, Loading } from "../components/states";
import { clearToasts, Toasts } from "../components/toasts";
import { ErrorBoundary } from "./ErrorBoundary";
import { Login } from "./Login";
import { OutageBanner } from "./OutageBanner";
import { Pages } from "./Pages";
import { Sidebar } from "./Sidebar";

const NO_BROKERS = new Error("The gateway cannot reach the brokers.");

export function App() {
  const { data: session, error, refetch } = useApi<SessionInfo>(SESSION_URL);
  const { pathname } = useLocation();
  const needsLogin = session?.login_required && session.user === null;

  // The next user must not see what the previous user loaded.
  useEffect(() => {
    if (!needsLogin) return;
    queryClient.removeQueries({ predicate: (query) => query.queryKey[0] !== SESSION_URL });
    clearToasts();
  }, [needsLogin]);

  if (!session) {
    return (
      <main>
        <h1 className="visually-hidden">Millrace</h1>
        {error ? <ErrorState error={error} retry={refetch} /> : <Loading />}
      </main>
    );
  }
  if (needsLogin) return <Login session={session} />;
  return (
    <SessionContext value={session}>
      <a className="skip-link" href="#content">
        Skip to content
      </a>
      <div className="layout">
        <Sidebar />
        <main id="content" tabIndex={-1}>
          <OutageBanner />
          <ErrorBoundary key={pathname}>
            {session.cluster_id ? (
              <Pages />
            ) : (
              <Page title="No connection">
                <ErrorState error={NO_BROKERS} retry={refetch} />
              </Page>
            )}
          </ErrorBoundary>
        </main>
      </div>
      <Toasts />
    </SessionContext>
  );
}
