import { path } from "./http";

export const REGISTRY = "/api/registry";

export const SCHEMA_TYPES = { AVRO: "Avro", PROTOBUF: "Protobuf", JSON: "JSON Schema" };
export type SchemaType = keyof typeof SCHEMA_TYPES;

export type Reference = { name: string; subject: string; version: number };

/** The API omits `schemaType` for Avro, and `references` if there are none. */
export type Schema = { schema: string; schemaType?: SchemaType; references?: Reference[] };
export type SubjectVersion = Schema & { subject: string; version: number; id: number };

export function subjectUrl(subject: string) {
  return REGISTRY + path`/subjects/${subject}`;
}

export function typeName(schema: Schema) {
  return SCHEMA_TYPES[schema.schemaType ?? "AVRO"];
}
