package dev.millrace.sql.registry;

import com.fasterxml.jackson.core.JsonProcessingException;
import com.fasterxml.jackson.databind.JsonNode;
import dev.millrace.sql.UserError;
import dev.millrace.sql.codec.Codec;
import dev.millrace.sql.codec.Values;
import dev.millrace.sql.codec.avro.AvroCodec;
import dev.millrace.sql.codec.json.JsonCodec;
import dev.millrace.sql.codec.json.JsonDocuments;
import dev.millrace.sql.codec.protobuf.ProtobufCodec;
import java.io.IOException;
import java.io.InputStream;
import java.io.Serializable;
import java.net.HttpURLConnection;
import java.net.URI;
import java.net.URLEncoder;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.time.Instant;
import java.util.HashSet;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import org.apache.flink.runtime.execution.SuppressRestartsException;

/** A client of the schema registry. It retries for a while, and then throws {@link Failure}. */
public record RegistryClient(RegistrySettings settings) implements Serializable {
  private static final Duration RETRY_TIMEOUT = Duration.ofSeconds(15);
  private static final Duration RETRY_INTERVAL = Duration.ofMillis(500);
  private static final int SOCKET_TIMEOUT_MS = 10_000;
  private static final int MAX_RESPONSE_BYTES = 16 << 20;
  private static final int MAX_REFERENCES = 1000;
  private static final int MAX_CACHED_SCHEMAS = 1000;

  private static final String LOCAL_REMEDY =
      "\nStart the gateway, or pass --schema-registry-url with another URL, or with '' for none.";

  private static final Set<Integer> SUBJECT_NOT_FOUND = Set.of(40401, 40402);
  private static final Set<Integer> SCHEMA_NOT_FOUND = Set.of(40403);
  private static final Set<Integer> SCHEMA_REJECTED = Set.of(409, 40901, 42201);

  /** Asks for Protobuf descriptors, and for references whose subjects name their context. */
  private static final String FORMATS = "format=serialized&referenceFormat=qualified";

  /** A process uses one registry, and its tasks keep this cache across restarts. */
  private static final Map<SchemaKey, Codec> CODECS = new ConcurrentHashMap<>();

  /** Each context of the registry has its own IDs, and the subject selects the context. */
  private record SchemaKey(String subject, int id) {}

  /** A problem with the registry, which says nothing about the record that is being read. */
  public static final class Failure extends UserError {
    private static final long serialVersionUID = 1;

    Failure(String format, Object... arguments) {
      super(format, arguments);
    }
  }

  /** Returns the schema ID of a subject's latest version. */
  Optional<Integer> latestId(String subject) {
    JsonNode response = request(versions(subject) + "/latest", null, SUBJECT_NOT_FOUND);
    return response.has("id") ? Optional.of(response.get("id").asInt()) : Optional.empty();
  }

  /** Registers an Avro schema unless the subject has it, and returns its ID. */
  int register(String subject, String schema) {
    JsonNode response = request(versions(subject), Map.of("schema", schema), SCHEMA_REJECTED);
    if (!response.has("id")) {
      String reason = response.path("message").asText();
      throw new SuppressRestartsException(
          new UserError("subject %s rejects the table's columns: %s", subject, reason));
    }
    return response.get("id").asInt();
  }

  /** Like {@link #find}, for an ID that the registry itself has returned. */
  Codec codec(String subject, int id) {
    return find(subject, id)
        .orElseThrow(() -> new Failure("the schema registry has lost schema %d", id));
  }

  /**
   * Returns nothing only if the registry states that it has no such schema. The schema need not be
   * in the subject.
   */
  Optional<Codec> find(String subject, int id) {
    var key = new SchemaKey(subject, id);
    Codec codec = CODECS.get(key);
    if (codec == null && id >= 0) {
      String path = "/schemas/ids/" + id + "?subject=" + escape(subject) + "&" + FORMATS;
      JsonNode schema = request(path, null, SCHEMA_NOT_FOUND);
      if (schema.has("error_code")) {
        return Optional.empty();
      }
      try {
        codec = parse(schema);
      } catch (IOException | RuntimeException error) {
        throw new Failure("cannot load schema %d: %s", id, UserError.describe(error));
      }
      if (CODECS.size() >= MAX_CACHED_SCHEMAS) {
        CODECS.clear();
      }
      CODECS.put(key, codec);
    }
    return Optional.ofNullable(codec);
  }

  private Codec parse(JsonNode schema) throws IOException {
    Map<String, String> references = new LinkedHashMap<>();
    addReferences(schema, references, new HashSet<>());
    String text = schema.get("schema").asText();
    return switch (schema.path("schemaType").asText("AVRO")) {
      case "AVRO" -> AvroCodec.parse(text, references);
      case "PROTOBUF" -> ProtobufCodec.parse(text, references);
      case "JSON" -> new JsonCodec(new JsonDocuments(text, references));
      default -> throw new IOException("unknown type " + schema.get("schemaType"));
    };
  }

  /** Adds the text of each direct or indirect reference, after those that it depends on. */
  private void addReferences(JsonNode schema, Map<String, String> texts, Set<String> seen)
      throws IOException {
    for (JsonNode reference : schema.path("references")) {
      String name = reference.path("name").asText();
      if (seen.size() > MAX_REFERENCES) {
        throw new IOException("it has more than " + MAX_REFERENCES + " references");
      } else if (seen.add(name)) {
        String path =
            "%s/%d?%s&deleted=true"
                .formatted(
                    versions(reference.path("subject").asText()),
                    reference.path("version").asInt(),
                    FORMATS);
        JsonNode target = request(path, null, Set.of());
        addReferences(target, texts, seen);
        texts.put(name, target.get("schema").asText());
      }
    }
  }

  private static String versions(String subject) {
    return "/subjects/" + escape(subject) + "/versions";
  }

  private static String escape(String subject) {
    return URLEncoder.encode(subject, StandardCharsets.UTF_8).replace("+", "%20");
  }

  /** Returns the body of a success, or of an error whose code is among {@code expectedErrors}. */
  private JsonNode request(String path, Object body, Set<Integer> expectedErrors) {
    Instant deadline = Instant.now().plus(RETRY_TIMEOUT);
    List<String> urls = settings.urls();
    for (int attempt = 0; ; attempt++) {
      String url = urls.get(attempt % urls.size());
      try {
        return send(url, path, body, expectedErrors);
      } catch (IOException error) {
        if (attempt >= urls.size() - 1 && Instant.now().isAfter(deadline)) {
          String remedy = url.equals(RegistrySettings.LOCAL_URL) ? LOCAL_REMEDY : "";
          throw new Failure("the schema registry at %s is unavailable: %s%s", url, error, remedy);
        }
      }
      try {
        Thread.sleep(RETRY_INTERVAL.toMillis());
      } catch (InterruptedException _) {
        Thread.currentThread().interrupt();
        throw new Failure("interrupted while waiting for the schema registry at %s", url);
      }
    }
  }

  /** Throws an IOException if another attempt may succeed. */
  private JsonNode send(String url, String path, Object body, Set<Integer> expectedErrors)
      throws IOException {
    HttpURLConnection connection = open(url + path);
    try {
      if (body != null) {
        connection.setRequestProperty("Content-Type", "application/vnd.schemaregistry.v1+json");
        connection.setDoOutput(true);
        connection.getOutputStream().write(Values.JSON.writeValueAsBytes(body));
      }
      int status = connection.getResponseCode();
      JsonNode json =
          read(status < 400 ? connection.getInputStream() : connection.getErrorStream());
      boolean isSuccess = status == 200 && (json.has("id") || json.has("schema"));
      if (isSuccess || expectedErrors.contains(json.path("error_code").asInt())) {
        return json;
      }
      String problem = "HTTP %d for %s: %s".formatted(status, path, json.path("message").asText());
      if (status >= 500 || status == 408 || status == 429) {
        throw new IOException(problem);
      }
      throw new Failure("unexpected response from the schema registry at %s: %s", url, problem);
    } finally {
      connection.disconnect();
    }
  }

  private HttpURLConnection open(String url) throws IOException {
    try {
      var connection = (HttpURLConnection) URI.create(url).toURL().openConnection();
      connection.setConnectTimeout(SOCKET_TIMEOUT_MS);
      connection.setReadTimeout(SOCKET_TIMEOUT_MS);
      connection.setInstanceFollowRedirects(false);
      connection.setRequestProperty("Accept", "application/json");
      settings.apply(connection);
      return connection;
    } catch (RuntimeException error) {
      throw new Failure("invalid schema registry settings: %s", UserError.describe(error));
    }
  }

  private static JsonNode read(InputStream body) throws IOException {
    try {
      return Values.JSON.readTree(body == null ? new byte[0] : body.readNBytes(MAX_RESPONSE_BYTES));
    } catch (JsonProcessingException notJson) {
      return Values.JSON.createObjectNode().put("message", "the body is not JSON");
    }
  }
}
