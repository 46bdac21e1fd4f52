import {
  ArrowLeftRight,
  Braces,
  Gauge,
  Layers,
  LayoutDashboard,
  Lock,
  LogOut,
  type LucideIcon,
  Plug,
  Server,
  ShieldCheck,
  SunMoon,
  UserRound,
  Waypoints,
} from "lucide-react";
import { NavLink } from "react-router";
import { request } from "../api/http";
import { SESSION_URL } from "../api/queries";
import { useSession } from "../api/session";
import { toast } from "../components/toasts";
import { Brand } from "./Brand";
import { toggleTheme } from "./theme";

export function Sidebar() {
  const session = useSession();
  return (
    <aside className="sidebar">
      <Brand />
      <nav aria-label="Main">
        <Item to="/" icon={LayoutDashboard} label="Overview" />
        <Item to="/brokers" icon={Server} label="Brokers" />
        <p className="nav-heading">Data</p>
        <Item to="/topics" icon={Layers} label="Topics" />
        <Item to="/groups" icon={Waypoints} label="Consumer groups" />
        <Item to="/transactions" icon={ArrowLeftRight} label="Transactions" />
        {session.schema_registry && <Item to="/schemas" icon={Braces} label="Schemas" />}
        <Item to="/connectors" icon={Plug} label="Connectors" />
        <p className="nav-heading">Security</p>
        <Item to="/users" icon={UserRound} label="Users" />
        <Item to="/acls" icon={ShieldCheck} label="ACLs" />
        <Item to="/quotas" icon={Gauge} label="Quotas" />
      </nav>
      <footer>
        {session.read_only && (
          <p className="read-only">
            <Lock /> Read-only mode
          </p>
        )}
        <div className="account">
          <div>
            <strong title={session.user ?? undefined}>{session.user ?? "No authentication"}</strong>
            <small>Version {session.version}</small>
          </div>
          <button aria-label="Switch theme" title="Switch theme" onClick={toggleTheme}>
            <SunMoon />
          </button>
          {session.user !== null && (
            <button aria-label="Log out" title="Log out" onClick={logOut}>
              <LogOut />
            </button>
          )}
        </div>
      </footer>
    </aside>
  );
}

function Item({ to, icon: Icon, label }: { to: string; icon: LucideIcon; label: string }) {
  return (
    <NavLink to={to} end={to === "/"}>
      <Icon /> {label}
    </NavLink>
  );
}

function logOut() {
  request("DELETE", SESSION_URL).then(
    () => location.assign(import.meta.env.BASE_URL),
    (error: Error) => toast(error.message, "bad"),
  );
}
