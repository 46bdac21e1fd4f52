// URLs and display names for the schema registry, whose API the gateway also serves below /api.

import type { Definition } from "./generated";
import { path } from "./http";

export const REGISTRY = "/api/registry";

export const SCHEMA_TYPES = { AVRO: "Avro", PROTOBUF: "Protobuf", JSON: "JSON Schema" };

export function subjectUrl(subject: string) {
  return REGISTRY + path`/subjects/${subject}`;
}

export function typeName(schema: Definition) {
  return SCHEMA_TYPES[schema.schemaType];
}
