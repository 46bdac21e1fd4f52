// The structure that all pages share: a header, cards and tabs.

import { ChevronRight } from "lucide-react";
import { type ReactNode, use } from "react";
import { Link } from "react-router";
import { SessionContext } from "../api/session";
import { useParameter } from "../lib/url";

type PageProps = {
  title: string;
  description?: ReactNode;
  parent?: { to: string; label: string };
  actions?: ReactNode;
  children: ReactNode;
};

export function Page({ title, description, parent, actions, children }: PageProps) {
  const consoleName = use(SessionContext)?.console_name ?? "Millrace";
  return (
    <div className="page">
      <title>{`${title} · ${consoleName}`}</title>
      <header>
        <div>
          {parent && (
            <nav className="breadcrumb" aria-label="Breadcrumb">
              <Link to={parent.to}>{parent.label}</Link> <ChevronRight />
            </nav>
          )}
          <h1>{title}</h1>
          {description && <p className="muted">{description}</p>}
        </div>
        <div className="actions">{actions}</div>
      </header>
      {children}
    </div>
  );
}

export function Card(props: { title?: string; aside?: ReactNode; children: ReactNode }) {
  return (
    <section className="card" aria-label={props.title}>
      {props.title && (
        <header>
          <h2>{props.title}</h2>
          <div className="actions">{props.aside}</div>
        </header>
      )}
      {props.children}
    </section>
  );
}

/** Shows one of `tabs`, by default the first. `keep` names parameters that all tabs share. */
export function Tabs({ tabs, keep }: { tabs: Record<string, ReactNode>; keep?: object }) {
  const [selected] = useParameter("tab");
  const labels = Object.keys(tabs);
  const current = labels.find((label) => label.toLowerCase() === selected) ?? labels[0]!;
  return (
    <>
      <nav className="tabs" aria-label="Sections">
        {labels.map((label) => (
          <Link
            key={label}
            to={`?${new URLSearchParams({ ...keep, tab: label.toLowerCase() })}`}
            aria-current={label === current ? "page" : undefined}
          >
            {label}
          </Link>
        ))}
      </nav>
      <div key={current} className="stack">
        {tabs[current]}
      </div>
    </>
  );
}
