import type { LucideIcon } from "lucide-react";
import { type ReactNode, useState } from "react";
import { useSession } from "../api/session";
import { CloseDialog } from "./CloseDialog";

type Props = {
  label: string;
  icon?: LucideIcon;
  /** An "icon" button shows its label only as a tooltip. */
  kind?: "primary" | "danger" | "icon";
  /** Why the change is impossible, if it is. */
  disabledReason?: string | false;
  /** The dialog that the button opens. */
  children?: ReactNode;
  onClick?: () => void;
};

/** Every change starts with this button, which read-only mode disables. */
export function ChangeButton({ label, icon: Icon, kind, children, ...props }: Props) {
  const [isOpen, setOpen] = useState(false);
  const reason = useSession().read_only ? "The console is read-only." : props.disabledReason;
  const isIcon = kind === "icon";
  return (
    <>
      <button
        type="button"
        className={isIcon ? "icon-button" : `button ${kind ?? ""}`}
        aria-label={isIcon ? label : undefined}
        title={reason || (isIcon ? label : undefined)}
        disabled={Boolean(reason)}
        onClick={props.onClick ?? (() => setOpen(true))}
      >
        {Icon && <Icon />}
        {!isIcon && label}
      </button>
      {isOpen && <CloseDialog value={() => setOpen(false)}>{children}</CloseDialog>}
    </>
  );
}
