// Syntax highlighting for JSON and Protobuf, with one regular expression for each language. Tokens
// become React elements, so a record's content is never interpreted as HTML.

import { Copy } from "lucide-react";
import { type ReactNode, useMemo, useState } from "react";
import { toast } from "./toasts";

/** Longer text is shown only on request, and without colors, because its layout is slow. */
const MAX_HIGHLIGHTED_LENGTH = 50_000;

// A preview may end inside a string.
const STRING = String.raw`"[^"\\\n]*(?:\\.[^"\\\n]*)*(?:"|$)`;
const NUMBER = String.raw`(?<number>-?\b\d[\d.eE+-]*)`;
const PROTOBUF_KEYWORDS =
  "syntax|package|import|option|message|enum|oneof|map|repeated|optional|required|reserved";
const PROTOBUF_KEYWORD = String.raw`\b(?<keyword>${PROTOBUF_KEYWORDS})\b`;

/** The name of the group that matches is the class of the token. */
const GRAMMARS = {
  json: `(?<name>${STRING}(?=:))|(?<string>${STRING})|${NUMBER}|(?<keyword>true|false|null)`,
  protobuf: `(?<comment>//.*)|(?<string>${STRING})|${NUMBER}|${PROTOBUF_KEYWORD}`,
};

export type Language = keyof typeof GRAMMARS;

export function highlight(text: string, language?: Language): ReactNode {
  if (!language || text.length > MAX_HIGHLIGHTED_LENGTH) return text;
  const nodes: ReactNode[] = [];
  let end = 0;
  for (const match of text.matchAll(new RegExp(GRAMMARS[language], "g"))) {
    const kind = Object.keys(match.groups!).find((name) => match.groups![name] !== undefined);
    nodes.push(
      text.slice(end, match.index),
      <span key={match.index} className={`token-${kind}`}>
        {match[0]}
      </span>,
    );
    end = match.index + match[0].length;
  }
  return [...nodes, text.slice(end)];
}

export function Code(props: { label: string; text: string; language?: Language }) {
  const { label, text, language } = props;
  const [isExpanded, setExpanded] = useState(false);
  const shown = isExpanded ? text : text.slice(0, MAX_HIGHLIGHTED_LENGTH);
  const content = useMemo(() => highlight(shown, language), [shown, language]);
  const copy = () =>
    void navigator.clipboard.writeText(text).then(
      () => toast("Copied."),
      () => toast("The browser denied access to the clipboard.", "bad"),
    );
  return (
    <div className="code">
      <pre tabIndex={0} role="group" aria-label={label}>
        {content}
      </pre>
      {shown.length < text.length && (
        <p className="inline truncation">
          <span className="muted">Only the beginning is shown.</span>
          <button type="button" className="button" onClick={() => setExpanded(true)}>
            Show all
          </button>
        </p>
      )}
      {isSecureContext && (
        <button type="button" className="icon-button" aria-label="Copy" title="Copy" onClick={copy}>
          <Copy />
        </button>
      )}
    </div>
  );
}
