import { useMutation } from "@tanstack/react-query";
import type { PayloadExample } from "../../api/generated";
import { path, query, request } from "../../api/http";
import { Notice } from "../../components/states";
import { prettyJson } from "../../lib/json";

type Props = {
  topic: string;
  part: "key" | "value";
  messageType?: string | null;
  onExample: (json: string) => void;
};

/** Fills a key or a value with an example that the gateway generates from the latest schema. */
export function ExampleButton({ topic, part, messageType, onExample }: Props) {
  const isKey = part === "key";
  const url =
    path`/api/topics/${topic}/example` + query({ key: isKey, message_type: messageType ?? "" });
  const example = useMutation({
    mutationFn: () => request<PayloadExample>("GET", url),
    onSuccess: ({ data }) => onExample(isKey ? data : prettyJson(data)),
  });
  return (
    <>
      <div>
        <button type="button" className="button" onClick={() => example.mutate()}>
          Generate example {part}
        </button>
      </div>
      {example.error && <Notice tone="bad">{example.error.message}</Notice>}
      {example.data?.problem && (
        <Notice tone="warn">Edit the example: {example.data.problem}</Notice>
      )}
    </>
  );
}
