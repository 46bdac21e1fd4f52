import { expect, test } from "vitest";
import type { PayloadEncoding, RecordView } from "../../api/generated";
import { csvLine, jsonLine } from "./export";

function record(encoding: PayloadEncoding, data: string): RecordView {
  const value = { encoding, data, size_bytes: data.length };
  return { partition: 1, offset: 2, timestamp_ms: 3, key: null, value, headers: [] };
}

test("CSV quotes text, and leaves a null key empty", () => {
  expect(csvLine(record("text", 'a,"b"'))).toBe('1,2,3,,"a,""b""","[]",,"text",\r\n');
});

test.each(["=1", " +1", "-1", "@A1", "＝1", "\tx"])(
  "CSV turns the formula %j into text",
  (data) => {
    expect(csvLine(record("text", data))).toContain(`,"'${data}",`);
  },
);

test("JSON lines embed structured data on one line, with all digits", () => {
  const line = jsonLine(record("avro", '{\n "id": 9223372036854775807\n}'));
  expect(line).toContain('"key":null,"key_encoding":null,"value":{"id":9223372036854775807},');
});
