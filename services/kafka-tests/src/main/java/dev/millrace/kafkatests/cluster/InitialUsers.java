package dev.millrace.kafkatests.cluster;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Base64;
import java.util.List;
import org.apache.kafka.clients.admin.ScramMechanism;
import org.apache.kafka.common.metadata.UserScramCredentialRecord;
import org.apache.kafka.metadata.bootstrap.BootstrapMetadata;

/** Writes the file of --add-scram itself, because Kafka's formatter keeps no passwords. */
final class InitialUsers {
  private static final String USER =
      """
      {"name": "%s", "mechanism": "%s", "iterations": %d,
       "salt": "%s", "stored_key": "%s", "server_key": "%s"}
      """;

  private InitialUsers() {}

  static void write(Path directory, BootstrapMetadata bootstrap) throws IOException {
    List<String> users = new ArrayList<>();
    for (var entry : bootstrap.records()) {
      if (entry.message() instanceof UserScramCredentialRecord user) {
        users.add(toJson(user));
      }
    }

    if (!users.isEmpty()) {
      String json = "{\"version\": 1, \"users\": " + users + "}";
      Files.writeString(directory.resolve("bootstrap-scram.json"), json);
    }
  }

  private static String toJson(UserScramCredentialRecord user) {
    var base64 = Base64.getEncoder();
    return USER.formatted(
        user.name(),
        ScramMechanism.fromType(user.mechanism()).mechanismName(),
        user.iterations(),
        base64.encodeToString(user.salt()),
        base64.encodeToString(user.storedKey()),
        base64.encodeToString(user.serverKey()));
  }
}
