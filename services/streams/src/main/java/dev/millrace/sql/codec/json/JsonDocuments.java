package dev.millrace.sql.codec.json;

import com.fasterxml.jackson.databind.JsonNode;
import com.networknt.schema.InputFormat;
import com.networknt.schema.Schema;
import com.networknt.schema.SchemaLocation;
import com.networknt.schema.SchemaRegistry;
import com.networknt.schema.SchemaRegistryConfig;
import com.networknt.schema.SpecificationVersion;
import dev.millrace.sql.UserError;
import dev.millrace.sql.codec.Values;
import java.io.IOException;
import java.net.URI;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.TreeSet;
import tools.jackson.databind.DeserializationFeature;
import tools.jackson.databind.json.JsonMapper;

/** A JSON Schema and its references. A {@code $ref} is never fetched from the network. */
public final class JsonDocuments {
  private static final String BASE = "https://registry.invalid/";

  /** Bounds the {@code $ref} and {@code allOf} keywords that apply to one value. */
  private static final int MAX_PARTS = 100;

  /** The validator uses Jackson 3, so it gets JSON as text. This parser keeps all digits. */
  private static final JsonMapper VALIDATOR_JSON =
      JsonMapper.builder().enable(DeserializationFeature.USE_BIG_DECIMAL_FOR_FLOATS).build();

  /** A schema within a document, against which its {@code $ref} resolves. */
  record Node(JsonNode document, JsonNode json) {
    Node child(JsonNode child) {
      return new Node(document, child);
    }
  }

  /** What a schema says about a value, after following its references. */
  static final class Shape {
    /** Without "null". It is empty if the schema allows any type. */
    final TreeSet<String> types = new TreeSet<>();

    final Map<String, Node> properties = new LinkedHashMap<>();
    final List<String> required = new ArrayList<>();
    String format = "";

    /** Null unless the schema has one schema for all items, or for all other properties. */
    Node items;

    Node otherProperties;

    /** The innermost schema that the value refers to, which identifies a recursive type. */
    JsonNode identity;

    /** Returns "any" unless the schema allows exactly one type. */
    String type() {
      boolean isObject = types.isEmpty() && !properties.isEmpty();
      return types.size() == 1 ? types.first() : isObject ? "object" : "any";
    }
  }

  final Node root;
  private final Map<String, JsonNode> documents = new HashMap<>();

  public JsonDocuments(String text, Map<String, String> references) throws IOException {
    JsonNode document = Values.JSON.readTree(text);
    root = new Node(document, document);
    for (var reference : references.entrySet()) {
      documents.put(reference.getKey(), Values.JSON.readTree(reference.getValue()));
    }
    List<JsonNode> all = new ArrayList<>(documents.values());
    all.add(document);
    all.forEach(it ->
        it.findParents("$id")
            .forEach(part ->
                documents.putIfAbsent(part.get("$id").asText().replaceFirst("#$", ""), part)));
  }

  Schema validator() {
    // As in Confluent's serializers for Python, `format` is only an annotation.
    var config = SchemaRegistryConfig.builder().formatAssertionsEnabled(false).build();
    var registry =
        SchemaRegistry.withDefaultDialect(
            SpecificationVersion.DRAFT_7,
            builder ->
                builder
                    .schemaRegistryConfig(config)
                    .nodeReader(reader -> reader.jsonMapper(VALIDATOR_JSON))
                    .schemas(iri ->
                        iri.startsWith("classpath:draft") ? null : document(iri).toString()));
    return registry.getSchema(
        SchemaLocation.of(BASE + "schema"), root.json().toString(), InputFormat.JSON);
  }

  Shape shape(Node start) {
    Shape shape = new Shape();
    List<Node> parts = new ArrayList<>(List.of(start));
    shape.identity = start.json();
    for (int index = 0; index < parts.size() && index < MAX_PARTS; index++) {
      Node node = parts.get(index);
      JsonNode json = node.json();
      if (json.path("$ref").isTextual()) {
        parts.add(resolve(node, json.get("$ref").asText()));
        shape.identity = shape.properties.isEmpty() ? parts.getLast().json() : shape.identity;
      }
      json.path("allOf").forEach(part -> parts.add(node.child(part)));
      List<JsonNode> options = new ArrayList<>();
      json.path("oneOf").forEach(options::add);
      json.path("anyOf").forEach(options::add);
      options.removeIf(option -> option.path("type").asText().equals("null"));
      if (options.size() == 1) {
        parts.add(node.child(options.getFirst()));
      }
      merge(node, shape);
    }
    shape.types.remove("null");
    if (shape.types.contains("number")) {
      shape.types.remove("integer");
    }
    return shape;
  }

  private static void merge(Node node, Shape shape) {
    JsonNode json = node.json();
    if (json.path("type").isTextual()) {
      shape.types.add(json.get("type").asText());
    }
    json.path("type").forEach(type -> shape.types.add(type.asText()));
    if (!json.has("type")) {
      json.path("enum")
          .forEach(it -> shape.types.add(it.getNodeType().name().toLowerCase(Locale.ROOT)));
    }
    json.path("required").forEach(name -> shape.required.add(name.asText()));
    for (var property : json.path("properties").properties()) {
      shape.properties.putIfAbsent(property.getKey(), node.child(property.getValue()));
    }
    shape.format = json.path("format").asText(shape.format);
    if (json.path("items").isObject() && !json.has("prefixItems")) {
      shape.items = node.child(json.get("items"));
    }
    if (json.path("additionalProperties").isObject()) {
      shape.otherProperties = node.child(json.get("additionalProperties"));
    }
  }

  /** A fragment other than a JSON pointer yields a schema that allows any value. */
  private Node resolve(Node from, String reference) {
    String[] parts = reference.split("#", 2);
    JsonNode document = parts[0].isEmpty() ? from.document() : document(parts[0]);
    String pointer = parts.length == 1 ? "" : parts[1];
    pointer = pointer.contains("%") ? URI.create("#" + pointer).getFragment() : pointer;
    boolean isPointer = pointer.isEmpty() || pointer.startsWith("/");
    return new Node(document, isPointer ? document.at(pointer) : Values.JSON.createObjectNode());
  }

  /** Either the name or the reference may be relative to the other, so the best suffix wins. */
  private JsonNode document(String reference) {
    String path = suffix(reference);
    return documents.keySet().stream()
        .filter(name -> path.endsWith(suffix(name)) || suffix(name).endsWith(path))
        .min(Comparator.comparingInt(name -> Math.abs(suffix(name).length() - path.length())))
        .map(documents::get)
        .orElseThrow(() -> new UserError("the schema has no reference named %s", reference));
  }

  private static String suffix(String name) {
    return "/" + name.replaceFirst("^(\\.{0,2}/)+", "");
  }
}
