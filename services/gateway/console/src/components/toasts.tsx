// Short messages that disappear by themselves. They are stored outside React, so that a message
// outlives the dialog or page that posted it. A message about a change can offer to undo it.

import { Undo2, X } from "lucide-react";
import { type ReactNode, useState, useSyncExternalStore } from "react";
import { CloseDialog } from "./CloseDialog";
import type { Tone } from "./indicators";

const VISIBLE_MS = 5000;
/** A user needs time to notice a mistake. */
const UNDO_VISIBLE_MS = 30_000;
const MAX_TOASTS = 3;

/** The message about a change, and the dialog that undoes the change if that is possible. */
export type Outcome = { text: string; undoDialog?: ReactNode };

type Toast = Outcome & { id: number; tone: Tone };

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

function show(outcome: Outcome, tone: Tone) {
  const id = nextId++;
  publish([...toasts, { ...outcome, id, tone }].slice(-MAX_TOASTS));
  setTimeout(() => dismiss(id), outcome.undoDialog ? UNDO_VISIBLE_MS : VISIBLE_MS);
}

function dismiss(id: number) {
  publish(toasts.filter((shown) => shown.id !== id));
}

export function toast(text: string, tone: Tone = "good") {
  show({ text }, tone);
}

export function toastWithUndo(outcome: Outcome) {
  show(outcome, "good");
}

export function clearToasts() {
  publish([]);
}

export function Toasts() {
  const shown = useSyncExternalStore(subscribe, () => toasts);
  // The open dialog is not part of its message, so that it stays when the message expires.
  const [dialog, setDialog] = useState<ReactNode>(null);

  function startUndo({ id, undoDialog }: Toast) {
    dismiss(id);
    setDialog(undoDialog);
  }

  return (
    <>
      <div className="toasts" role="region" aria-label="Messages" aria-live="polite">
        {shown.map((message) => (
          <div key={message.id} className={message.tone}>
            <p>{message.text}</p>
            {message.undoDialog && (
              <>
                <button type="button" className="button" onClick={() => startUndo(message)}>
                  <Undo2 /> Undo
                </button>
                <button
                  type="button"
                  className="icon-button"
                  aria-label="Dismiss"
                  onClick={() => dismiss(message.id)}
                >
                  <X />
                </button>
              </>
            )}
          </div>
        ))}
      </div>
      <CloseDialog value={() => setDialog(null)}>{dialog}</CloseDialog>
    </>
  );
}
