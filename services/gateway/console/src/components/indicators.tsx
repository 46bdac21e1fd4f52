// Small status displays: badges, progress bars, and tiles that show one labelled value.

import type { ReactNode } from "react";
import { words } from "../lib/format";

export type Tone = "good" | "warn" | "bad" | "info" | "neutral";

export function Badge({ tone = "neutral", children }: { tone?: Tone; children: ReactNode }) {
  return <span className={`badge ${tone}`}>{children}</span>;
}

const STATE_TONES: [RegExp, Tone][] = [
  [/^(active|up|stable|running|healthy|complete commit)$/i, "good"],
  [/^(ongoing)$/i, "info"],
  [/^(failed|dead|down|isolated|offline)$/i, "bad"],
  [/^(empty|stopped|unknown|complete abort)$/i, "neutral"],
];

/** The state of a broker, topic, group, transaction or connector. Transitions are warnings. */
export function StateBadge({ state }: { state: string }) {
  const text = words(state);
  const tone = STATE_TONES.find(([pattern]) => pattern.test(text))?.[1] ?? "warn";
  return <span className={`badge dot ${tone}`}>{text}</span>;
}

export function ProgressBar(props: { label: string; value: number; max: number; tone?: Tone }) {
  const { label, value, max, tone = "info" } = props;
  return <progress className={tone} aria-label={label} value={value} max={Math.max(max, 1)} />;
}

export function Tiles({ children }: { children: ReactNode }) {
  return <div className="tiles">{children}</div>;
}

export function Tile(props: { label: string; value: ReactNode; note?: ReactNode; tone?: Tone }) {
  return (
    <div className="tile" role="group" aria-label={props.label}>
      <dl>
        <dt>{props.label}</dt>
        <dd className={`value ${props.tone ?? ""}`}>{props.value}</dd>
        {props.note && <dd className="note">{props.note}</dd>}
      </dl>
    </div>
  );
}
