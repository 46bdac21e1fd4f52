import { expect, test } from "vitest";
import { produceBody } from "./produceBody";

test("an empty key is null, but an empty value is not", () => {
  const body = produceBody({ Key: "", Value: "", "Value format": "text", partition: "0" });
  expect(body).toBe('{"partition_id":0,"headers":[],"value":{"type":"STRING","data":""}}');
});

test("data for a schema keeps its digits", () => {
  const body = produceBody({ Value: "9223372036854775807", "Value format": "schema" }, 1, 2);
  expect(body).toContain('"value":{"schema_id":2,"data":9223372036854775807}');
});

test("data cannot add fields to the request", () => {
  const form = { Value: '1,"schema_id":3', "Value format": "schema" };
  expect(() => produceBody(form, 1, 2)).toThrow("Value is not valid JSON");
});

test("a header is split at its first equals sign, and sent as UTF-8", () => {
  const body = produceBody({ headers: "a=é=\n\n", "Value format": "null" });
  expect(body).toBe('{"headers":[{"name":"a","value":"w6k9"}]}');
  expect(() => produceBody({ headers: "a" })).toThrow("name=value");
});
