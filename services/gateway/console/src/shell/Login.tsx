import { useMutation } from "@tanstack/react-query";
import type { SessionInfo } from "../api/generated";
import { query, request } from "../api/http";
import { queryClient, SESSION_URL } from "../api/queries";
import { Input, submitted } from "../components/fields";
import { Notice } from "../components/states";
import { useParameter } from "../lib/url";
import { Brand } from "./Brand";

/** Replaces any page without changing the URL, so a shared link still works after the login. */
export function Login({ session }: { session: SessionInfo }) {
  const [oidcError, setOidcError] = useParameter("login_error");
  const login = useMutation({
    mutationFn: (credentials: object) => request("POST", SESSION_URL, credentials),
    onMutate: () => setOidcError(""),
    onSuccess: () => queryClient.invalidateQueries({ queryKey: [SESSION_URL] }),
    // The mutation holds the password.
    gcTime: 0,
  });
  const error = login.error?.message ?? oidcError;
  const returnTo = oidcError ? import.meta.env.BASE_URL : location.pathname + location.search;
  return (
    <main className="login">
      <title>{`Log in · ${session.console_name ?? "Millrace"}`}</title>
      <Brand session={session} />
      <div className="card">
        <h1>Log in</h1>
        <p className="muted">Your Kafka ACLs decide what you can see and change.</p>
        {error && <Notice tone="bad">{error}</Notice>}
        {session.password_login && (
          <form onSubmit={(event) => login.mutate(submitted(event))}>
            <Input label="User name" name="username" autoComplete="username" required autoFocus />
            <Input
              label="Password"
              name="password"
              type="password"
              autoComplete="current-password"
              required
            />
            <button className="button primary" disabled={login.isPending}>
              Log in
            </button>
          </form>
        )}
        {session.oidc_login && (
          <a className="button" href={`/api/oidc/login${query({ return_to: returnTo })}`}>
            Log in with single sign-on
          </a>
        )}
        {!session.password_login && !session.oidc_login && (
          <Notice tone="warn">
            This gateway accepts only tokens. Set <code>oidc.issuer.url</code> to enable logins.
          </Notice>
        )}
      </div>
    </main>
  );
}
