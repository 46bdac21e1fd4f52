// Short messages that disappear by themselves. They are stored outside React, so that a message
// outlives the dialog or page that posted it.

import { useSyncExternalStore } from "react";
import type { Tone } from "./indicators";

const VISIBLE_MS = 5000;
const MAX_TOASTS = 3;

type Toast = { id: number; text: string; tone: Tone };

let toasts: Toast[] = [];
let nextId = 0;
const listeners = new Set<() => void>();

function publish(next: Toast[]) {
  toasts = next;
  listeners.forEach((listener) => listener());
}

function subscribe(listener: () => void) {
  listeners.add(listener);
  return () => listeners.delete(listener);
}

export function toast(text: string, tone: Tone = "good") {
  const id = nextId++;
  publish([...toasts, { id, text, tone }].slice(-MAX_TOASTS));
  setTimeout(() => publish(toasts.filter((shown) => shown.id !== id)), VISIBLE_MS);
}

export function Toasts() {
  return (
    <div className="toasts" aria-live="polite">
      {useSyncExternalStore(subscribe, () => toasts).map(({ id, text, tone }) => (
        <p key={id} className={tone}>
          {text}
        </p>
      ))}
    </div>
  );
}
