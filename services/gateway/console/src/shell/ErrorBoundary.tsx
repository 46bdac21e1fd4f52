import { Component, type ReactNode } from "react";
import { ErrorState } from "../components/states";

type State = { error: Error | null };

/** Keeps the navigation usable if a page throws while it renders. */
export class ErrorBoundary extends Component<{ children: ReactNode }, State> {
  state: State = { error: null };

  static getDerivedStateFromError(error: Error) {
    return { error };
  }

  render() {
    const { error } = this.state;
    if (!error) return this.props.children;
    return <ErrorState error={error} retry={() => this.setState({ error: null })} />;
  }
}
