import { useMutation } from "@tanstack/react-query";
import { X } from "lucide-react";
import { type ReactNode, use, useEffect, useId, useRef } from "react";
import { hasStatus } from "../api/http";
import { refreshAfterChange } from "../api/queries";
import { CloseDialog } from "./CloseDialog";
import { type FormValues, submitted } from "./fields";
import { Notice } from "./states";
import { type Outcome, toast, toastWithUndo } from "./toasts";

type Props = {
  title: string;
  submitLabel: string;
  /** Makes the change, and returns a message for the user, "" for none, or one with an undo. */
  submit: (values: FormValues) => Promise<string | Outcome>;
  /** Adds a button that checks the form and changes nothing. Returns a message for the user. */
  validate?: () => Promise<string>;
  onSuccess?: () => void;
  canSubmit?: boolean;
  isDestructive?: boolean;
  isWide?: boolean;
  extraButton?: ReactNode;
  children: ReactNode;
};

/** A modal form. The native element traps the focus, closes on Escape and restores the focus. */
export function FormDialog({ title, canSubmit = true, ...props }: Props) {
  const dialog = useRef<HTMLDialogElement>(null);
  const titleId = useId();
  const close = () => dialog.current?.close();
  const check = useMutation({ mutationFn: props.validate, gcTime: 0 });
  const change = useMutation({
    onMutate: () => check.reset(),
    mutationFn: props.submit,
    onSuccess: (outcome) => {
      close();
      if (typeof outcome === "object") toastWithUndo(outcome);
      else if (outcome) toast(outcome);
      props.onSuccess?.();
      refreshAfterChange();
    },
    // The values may include a password.
    gcTime: 0,
  });

  useEffect(() => {
    dialog.current!.showModal();
    // Without a text field, Cancel gets the focus, so that a stray Enter changes nothing.
    const first = "input:not([type=checkbox], [readonly]), select, textarea, footer button";
    dialog.current!.querySelector<HTMLElement>(first)?.focus();
  }, []);

  return (
    <dialog
      ref={dialog}
      className={props.isWide ? "wide" : ""}
      aria-labelledby={titleId}
      onClose={use(CloseDialog)}
    >
      <form
        onChange={() => check.isIdle || check.reset()}
        onSubmit={(event) => change.mutate(submitted(event))}
      >
        <header>
          <h2 id={titleId}>{title}</h2>
          <button type="button" className="icon-button" aria-label="Close" onClick={close}>
            <X />
          </button>
        </header>
        <div className="dialog-body">{props.children}</div>
        {change.error && (
          <Notice tone="bad">
            {hasStatus(change.error, 403) && <strong>Access denied: </strong>}
            {change.error.message}
          </Notice>
        )}
        {check.error && <Notice tone="bad">{check.error.message}</Notice>}
        {check.data && <Notice tone="good">{check.data}</Notice>}
        <footer>
          <button type="button" className="button" onClick={close}>
            Cancel
          </button>
          {props.extraButton}
          {props.validate && (
            <button
              type="button"
              className="button"
              disabled={!canSubmit || check.isPending || change.isPending}
              onClick={() => {
                change.reset();
                check.mutate();
              }}
            >
              Validate
            </button>
          )}
          <button
            className={`button ${props.isDestructive ? "destructive" : "primary"}`}
            disabled={!canSubmit || change.isPending}
          >
            {props.submitLabel}
          </button>
        </footer>
      </form>
    </dialog>
  );
}
