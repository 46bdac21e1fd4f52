// The URL holds the state of a view, so that a link reproduces it.

import { useLocation, useNavigate } from "react-router";

/** Returns the query parameters, and a function that changes some. "" removes a parameter. */
export function useParameters() {
  const navigate = useNavigate();
  const parameters = new URLSearchParams(useLocation().search);
  function update(changes: Record<string, string>, { replace = true } = {}) {
    const next = new URLSearchParams(location.search);
    for (const [name, value] of Object.entries(changes)) {
      if (value === "") next.delete(name);
      else next.set(name, value);
    }
    void navigate({ search: next.toString() }, { replace });
  }
  return [parameters, update] as const;
}

export function useParameter(name: string, fallback = "") {
  const [parameters, update] = useParameters();
  const set = (value: string) => update({ [name]: value === fallback ? "" : value });
  return [parameters.get(name) ?? fallback, set] as const;
}

/** Returns a segment of the path. `useParams` would turn a literal "%2F" in a name into "/". */
export function useSegment(index: number) {
  return decodeURIComponent(useLocation().pathname.split("/")[index + 1] ?? "");
}
