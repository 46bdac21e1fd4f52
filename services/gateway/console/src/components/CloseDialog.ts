import { createContext } from "react";

/** Removes a dialog from the page. The component that opens the dialog provides it. */
export const CloseDialog = createContext(() => {});
