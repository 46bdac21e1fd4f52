// The console's entry point. The console is a single-page React application that the gateway serves
// below /ui. `shell` has the login and the navigation, `pages` one directory for each section,
// `components` the shared widgets, `api` the requests, and `lib` helpers for text and URLs.

import { QueryClientProvider } from "@tanstack/react-query";
import { StrictMode } from "react";
import { createRoot } from "react-dom/client";
import { BrowserRouter } from "react-router";
import { queryClient } from "./api/queries";
import { App } from "./shell/App";
import { applyStoredTheme } from "./shell/theme";
import "./styles/index.css";

applyStoredTheme();

// Text inputs keep their value in the URL. A transition would delay it and move the caret.
createRoot(document.getElementById("root")!).render(
  <StrictMode>
    <QueryClientProvider client={queryClient}>
      <BrowserRouter basename="/ui" useTransitions={false}>
        <App />
      </BrowserRouter>
    </QueryClientProvider>
  </StrictMode>,
);
